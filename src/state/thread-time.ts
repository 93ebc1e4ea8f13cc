// Measures the CPU time of this thread. `process.cpuUsage` includes Node.js's other threads, which are busiest when code runs for
// the first time.
import { openSync, readSync } from 'node:fs';
import type { Millis } from '../core/ids.js';

const NANOS_PER_MS = 1e6;
const MICROS_PER_MS = 1000;
const text = Buffer.alloc(64);
/** Only Linux has this file. Elsewhere, the CPU time of the whole process is used. */
const file = opened('/proc/thread-self/schedstat');

export function threadMs(): Millis {
  if (file !== null)
    return Number.parseInt(text.toString('latin1', 0, readSync(file, text, 0, text.length, 0)), 10) / NANOS_PER_MS;
  const { user, system } = process.cpuUsage();
  return (user + system) / MICROS_PER_MS;
}

function opened(path: string): number | null {
  try {
    return openSync(path, 'r');
  } catch {
    return null;
  }
}
