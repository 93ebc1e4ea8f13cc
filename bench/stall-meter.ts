/**
 * Source code for a module of machines. Its function `stall` returns the most CPU time that the process has spent between two turns
 * of its event loop since the last call.
 */
export const STALL_METER = `
import { readFileSync } from 'node:fs';
const threadMs = () => Number.parseInt(readFileSync('/proc/thread-self/schedstat', 'latin1')) / 1e6;
let [watch, longest] = [null, 0];
const stall = () => {
  let last = threadMs();
  watch ??= setInterval(() => ([longest, last] = [Math.max(longest, threadMs() - last), threadMs()]), 1).unref();
  return [longest, (longest = 0)][0];
};`;
