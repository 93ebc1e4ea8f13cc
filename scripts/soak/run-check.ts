// Runs a command to its end or to its time limit, and leaves none of its processes behind.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, openSync, readFileSync } from 'node:fs';

/** Time for a program to end its processes and to unmount its disks. */
const GRACE_MS = 10_000;

export type Verdict = 'passed' | 'FAILED' | 'DID NOT FINISH';

export interface RunOptions {
  /** The file for all that the command prints. */
  readonly log: string;
  readonly limitMs: number;
  readonly env?: NodeJS.ProcessEnv;
  /** Set if the command must fail, and print this. */
  readonly failsWith?: string | undefined;
}

export async function runCheck(
  [program = '', ...args]: readonly string[],
  { log, limitMs, env = {}, failsWith }: RunOptions,
): Promise<Verdict> {
  const output = openSync(log, 'w');
  // Its own process group, which the servers that it starts inherit.
  const child = spawn(program, args, {
    env: { ...process.env, ...env },
    stdio: ['ignore', output, output],
    detached: true,
  });
  closeSync(output);
  await once(child, 'spawn');
  const signalAll = (signal: NodeJS.Signals): void => {
    try {
      process.kill(-(child.pid as number), signal);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error;
    }
  };
  const terminate = () => signalAll('SIGTERM');
  process.once('exit', terminate);
  let isLate = false;
  let timer = setTimeout(() => {
    isLate = true;
    terminate();
    timer = setTimeout(() => signalAll('SIGKILL'), GRACE_MS);
  }, limitMs);
  const [status] = await once(child, 'exit');
  clearTimeout(timer);
  process.off('exit', terminate);
  signalAll('SIGKILL');
  if (isLate || status === null) return 'DID NOT FINISH';
  const isExpected =
    failsWith === undefined ? status === 0 : status !== 0 && readFileSync(log, 'utf8').includes(failsWith);
  return isExpected ? 'passed' : 'FAILED';
}
