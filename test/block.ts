/** Blocks the event loop, as slow code or a pause of the process does, but without using the CPU. */
export function block(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
}
