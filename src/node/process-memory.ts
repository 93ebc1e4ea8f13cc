// Derives the limit for the state from this process's memory. What the process uses is never measured, because most of that can be
// an app's own, and the smallest limit counts for the whole cluster.
import { totalmem } from 'node:os';
import { getHeapStatistics } from 'node:v8';
import type { Memory } from '../engine/loop/memory-budget.js';

const MEGABYTE = 1024 * 1024;
/** V8's young generation. It counts toward the heap limit, but can't hold long-lived state. */
const YOUNG_BYTES = 48 * MEGABYTE;
/** What a process needs besides its objects and buffers: its program, its stacks, and the young part of the heap. */
const PROGRAM_BYTES = 64 * MEGABYTE;
/** What a node needs besides the state: its code, work in progress, and the newest part of the log. */
const OWN_BYTES = 48 * MEGABYTE;
const OWN_SHARE = 1 / 8;

/** `stateBytesMax` is the setting, if there is one. */
export function processMemory(stateBytesMax: number | null): Memory {
  const heap = getHeapStatistics().heap_size_limit - YOUNG_BYTES;
  // 0 or a very large number without a limit.
  const machine = Math.min(process.constrainedMemory() || Number.POSITIVE_INFINITY, totalmem());
  const bytes = Math.min(heap, machine - PROGRAM_BYTES);
  const ownBytes = Math.floor(Math.max(OWN_BYTES, bytes * OWN_SHARE));
  // Only half, because a node that installs a checkpoint holds the old state and the new one at the same time.
  return { bytes, stateBytesMax: stateBytesMax ?? Math.max(MEGABYTE, Math.floor(bytes / 2 - ownBytes)) };
}

/** Returns the value of --max-old-space-size with which a state of this size can still grow by a fifth. */
export function heapMegabytesFor(stateBytes: number): number {
  const bytes = 1.2 * stateBytes;
  return Math.ceil(Math.max(2 * (bytes + OWN_BYTES), bytes / (1 / 2 - OWN_SHARE)) / MEGABYTE);
}
