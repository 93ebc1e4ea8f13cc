// Measures this process's memory limit and usage. Usage is only sampled after a full garbage collection, so that uncollected
// garbage never causes a write to be refused.
import { totalmem } from 'node:os';
import { constants, PerformanceObserver } from 'node:perf_hooks';
import { getHeapStatistics, setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import type { Memory } from '../engine/loop/memory-budget.js';

const MEGABYTE = 1024 * 1024;
/** V8's young generation. It counts toward the heap limit, but can't hold long-lived state. */
const YOUNG_BYTES = 48 * MEGABYTE;
/** What a process needs besides its objects and buffers: its program, its stacks, and the young part of the heap. */
const PROGRAM_BYTES = 64 * MEGABYTE;
/** What a node needs besides the state: its code, work in progress, and the newest part of the log. */
const OWN_BYTES = 48 * MEGABYTE;
const OWN_SHARE = 1 / 8;

/** A full collection pauses the process, so a forced one waits this many times as long as the last collection took. */
const REST_FACTOR = 100;
const REST_MS_MIN = 10_000;

export class ProcessMemory implements Memory {
  readonly bytes = memoryBytes();
  readonly stateBytesMax: number;
  readonly #ownBytes: number;
  readonly #listeners: ((bytes: number) => void)[] = [];
  #restMs = REST_MS_MIN;
  #collection: NodeJS.Timeout | null = null;
  readonly #observer = new PerformanceObserver((list) => {
    const collections = list.getEntries() as readonly { readonly duration: number; readonly detail?: unknown }[];
    const full = collections.findLast(({ detail }) => {
      return (detail as { readonly kind?: number }).kind === constants.NODE_PERFORMANCE_GC_MAJOR;
    });
    if (full !== undefined) this.#collected(full.duration);
  });

  constructor(stateBytesMax: number | null) {
    this.#ownBytes = Math.floor(Math.max(OWN_BYTES, this.bytes * OWN_SHARE));
    // Only half, because a node that installs a checkpoint holds the old state and the new one at the same time.
    this.stateBytesMax = stateBytesMax ?? Math.max(MEGABYTE, Math.floor(this.bytes / 2 - this.#ownBytes));
    this.#observer.observe({ entryTypes: ['gc'] });
  }

  onMeasured(listener: (bytes: number) => void): void {
    this.#listeners.push(listener);
  }

  /** Schedules a full collection, because an idle process might not run one for hours. */
  measure(): void {
    this.#collection ??= setTimeout(collectGarbage, this.#restMs).unref();
  }

  close(): void {
    this.#observer.disconnect();
    this.#cancel();
  }

  #collected(ms: number): void {
    this.#cancel();
    this.#restMs = Math.max(REST_MS_MIN, REST_FACTOR * ms);
    const { heapUsed, external } = process.memoryUsage();
    for (const listener of this.#listeners) listener(heapUsed + external - this.#ownBytes);
  }

  #cancel(): void {
    if (this.#collection !== null) clearTimeout(this.#collection);
    this.#collection = null;
  }
}

/** Returns the least of the limits that apply to this process. */
function memoryBytes(): number {
  const heap = getHeapStatistics().heap_size_limit - YOUNG_BYTES;
  // 0 or a very large number without a limit.
  const machine = Math.min(process.constrainedMemory() || Number.POSITIVE_INFINITY, totalmem());
  return Math.min(heap, machine - PROGRAM_BYTES);
}

function collectGarbage(): void {
  setFlagsFromString('--expose-gc');
  (runInNewContext('gc') as () => void)();
}
