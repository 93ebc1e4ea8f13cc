// Detects that the program that started this process was killed. A signal to `npm start` does not reach npm's child
// processes.
import { execFileSync } from 'node:child_process';
import { fstatSync, statSync } from 'node:fs';

const POLL_MS = 500;

/** Calls `killed` at most once. Does nothing for a background process, which may outlive the shell that started it. */
export function onParentKilled(killed: () => void): void {
  const isOfNpm = process.env['npm_lifecycle_event'] !== undefined;
  if (!isOfNpm && isInBackground()) return;
  const parent = process.ppid;
  // npm runs its commands in a shell, which survives when npm alone is killed.
  const npm = isOfNpm ? parentOf(parent) : null;
  const timer = setInterval(() => {
    if (process.ppid === parent && (npm === null || isAlive(npm))) return;
    clearInterval(timer);
    killed();
  }, POLL_MS);
  timer.unref();
}

/** Shells and `nohup` redirect a background process's standard input to /dev/null. */
function isInBackground(): boolean {
  return process.platform !== 'win32' && fstatSync(0).rdev === statSync('/dev/null').rdev;
}

function parentOf(pid: number): number | null {
  try {
    return Number(execFileSync('ps', ['-o', 'ppid=', '-p', String(pid)], { encoding: 'utf8' })) || null;
  } catch {
    // Not every system has the program.
    return null;
  }
}

function isAlive(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch {
    return false;
  }
}
