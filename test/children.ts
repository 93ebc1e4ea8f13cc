// Processes that tests start. Whatever ends the tests, none of them stays behind.
import type { ChildProcess } from 'node:child_process';
import { readFileSync } from 'node:fs';

/** The flag that Linux sets on a process when it begins to exit. */
const PF_EXITING = 0x4;

const running = new Set<ChildProcess>();
process.on('exit', () => {
  for (const child of running) child.kill('SIGKILL');
});
for (const signal of ['SIGTERM', 'SIGINT'] as const) process.once(signal, () => process.exit(1));

/** Ends the child with this process at the latest. */
export function watched<T extends ChildProcess>(child: T): T {
  running.add(child);
  child.once('exit', () => running.delete(child));
  return child;
}

/** Returns false once the process has begun to exit, even if its parent hasn't collected it yet. */
export function isRunning(pid: number): boolean {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, 'utf8');
    // The flags are the seventh field after the name, which can contain spaces and parentheses; see proc(5).
    const flags = Number(stat.slice(stat.lastIndexOf(') ') + 2).split(' ')[6]);
    return (flags & PF_EXITING) === 0;
  } catch {
    return false;
  }
}
