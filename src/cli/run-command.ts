// Runs programs for `paxmesh lock` and `paxmesh once`, and makes sure that no process that they start outlives these
// commands.
import { type ChildProcess, type StdioOptions, spawn, spawnSync } from 'node:child_process';
import { constants } from 'node:os';
import type { Writable } from 'node:stream';
import { setTimeout as pause } from 'node:timers/promises';
import { connect } from '../../packages/client/src/connect.js';
import { PaxmeshError } from '../../packages/client/src/errors.js';
import type { Lock } from '../../packages/client/src/lock.js';
import type { Requests } from '../../packages/client/src/requests.js';
import type { OptionValues } from '../node/config/arguments.js';
import { urlsIn } from './client.js';
import { CommandFailed, type Options, parse, UsageError } from './command.js';

export interface GivenCommand {
  readonly name: string;
  readonly values: OptionValues;
  readonly command: readonly string[];
  readonly requests: Requests;
}

/** Reads `NAME [options] -- COMMAND…`. */
export function parseWithCommand(args: readonly string[], options: Options): GivenCommand {
  const end = args.indexOf('--');
  const command = end < 0 ? [] : args.slice(end + 1);
  const { values, words } = parse(end < 0 ? args : args.slice(0, end), options, Number.POSITIVE_INFINITY);
  const [name, ...others] = words;
  if (name === undefined || others.length > 0 || command.length === 0) {
    throw new UsageError('expected NAME -- COMMAND, with -- before the command');
  }
  const text = (option: string): string | undefined => values[option] as string | undefined;
  const requests = connect({ urls: urlsIn(values), token: text('token'), group: text('group') });
  return { name, values, command, requests };
}

/** Shows the user why a call of the client failed. */
export function refuse(error: unknown): never {
  if (!(error instanceof PaxmeshError)) throw error;
  const { message } = error.cause instanceof PaxmeshError ? error.cause : error;
  throw new CommandFailed(`${error.code}: ${message}`);
}

export interface RunOptions {
  readonly env?: Readonly<Record<string, string>>;
  /** If this lock is lost, the program gets SIGTERM, and SIGKILL after `graceMs`. */
  readonly lock?: Pick<Lock, 'isHeld' | 'signal'>;
  readonly graceMs?: number;
}

/** Time for a program to exit after a signal. */
const ENDING_MS = 10_000;
/** Time between SIGTERM and SIGKILL for processes that the program has left running. */
const LEFTOVERS_MS = 1000;
const POLL_MS = 20;
/** Time to wait after SIGKILL. Any processes that are left then are zombies, which might never disappear. */
const KILLED_MS = 500;

/**
 * A shell script that runs the program once a line arrives on descriptor 3. If this process dies before it has started the guard
 * (see ProcessGroup), the pipe closes, and the program never runs.
 */
const WAIT_THEN_EXEC = 'read _ <&3 && exec "$@" 3<&-';

/** Starts a program in its own process group. It waits until a ProcessGroup has been created for it. */
export function spawnHeld(
  [program = '', ...args]: readonly string[],
  env: Readonly<Record<string, string>>,
): ChildProcess {
  const stdio: StdioOptions = ['inherit', 'inherit', 'inherit', 'pipe'];
  const options = { env: { ...process.env, ...env }, stdio, detached: true };
  return spawn('/bin/sh', ['-c', WAIT_THEN_EXEC, 'paxmesh', program, ...args], options);
}

/**
 * Resolves with the exit status of the program, as a shell reports it, once all processes that it has started have
 * ended.
 */
export async function runCommand(
  command: readonly string[],
  { env = {}, lock, graceMs = 0 }: RunOptions = {},
): Promise<number> {
  const [program = '', ...args] = command;
  // In a terminal the program stays in the foreground, so that Ctrl-C, Ctrl-Z and password prompts work.
  const isInForeground = process.stdin.isTTY === true;
  let processes: ProcessGroup | Descendants | undefined;
  let killing: NodeJS.Timeout | undefined;
  const end = (name: NodeJS.Signals, withinMs = ENDING_MS): void => {
    processes?.send(name);
    clearTimeout(killing);
    killing = setTimeout(() => processes?.send('SIGKILL'), withinMs);
  };
  const lost = (): void => end('SIGTERM', graceMs);
  const interrupted = (name: NodeJS.Signals): void => {
    // The terminal also sends the signal to the program.
    if (!isInForeground) end(name);
  };
  const suspended = (): void => {
    processes?.send('SIGSTOP');
    process.kill(process.pid, 'SIGSTOP');
    // Continues here after SIGCONT. The lock may have ended in the meantime.
    if (lock?.isHeld === false) processes?.send('SIGKILL');
    processes?.send('SIGCONT');
  };
  const handlers = {
    SIGTERM: end,
    SIGHUP: end,
    // Without a handler, this signal would start the debugger of Node.js.
    SIGUSR1: end,
    SIGINT: interrupted,
    SIGQUIT: interrupted,
    SIGTSTP: suspended,
  };
  // Must run before the program starts, because the program may end this process immediately.
  for (const [name, handler] of Object.entries(handlers)) process.on(name, () => handler(name as NodeJS.Signals));
  const child = isInForeground
    ? spawn(program, args, { env: { ...process.env, ...env }, stdio: 'inherit' })
    : spawnHeld(command, env);
  const ended = new Promise<number>((resolve, reject) => {
    child.once('error', (error: NodeJS.ErrnoException) => {
      reject(new CommandFailed(`cannot run ${program}: ${error.code ?? error.message}`));
    });
    child.once('exit', (status, name) => resolve(status ?? 128 + (name === null ? 0 : constants.signals[name])));
  });
  if (child.pid === undefined) return ended;
  processes = isInForeground ? new Descendants(child.pid) : new ProcessGroup(child, child.pid);
  lock?.signal.addEventListener('abort', lost);
  if (lock?.signal.aborted === true) lost();
  try {
    const status = await ended;
    await processes.end();
    return status;
  } finally {
    clearTimeout(killing);
    lock?.signal.removeEventListener('abort', lost);
  }
}

/** A program that leads its own process group, and its child processes. Starts the program. */
export class ProcessGroup {
  readonly #id: number;
  readonly #guard: ChildProcess;

  constructor(held: ChildProcess, id: number) {
    this.#id = id;
    // The guard is a shell that blocks on a pipe from this process. If this process is killed, the pipe closes, and the guard
    // kills the program's process group.
    const script = 'read _; kill -9 "-$0"';
    this.#guard = spawn('/bin/sh', ['-c', script, String(id)], { stdio: ['pipe', 'ignore', 'ignore'], detached: true });
    this.#guard.on('error', () => undefined);
    this.#guard.unref();
    const start = held.stdio[3] as Writable;
    // The program may have been killed already, for example because the machine ran out of memory.
    start.on('error', () => undefined);
    start.end('\n');
  }

  /** Returns false when all have ended. */
  send(signal: NodeJS.Signals | 0): boolean {
    return trySignal(-this.#id, signal);
  }

  /** Ends processes that the program has left running. */
  async end(): Promise<void> {
    for (const [signal, withinMs] of [['SIGTERM', LEFTOVERS_MS] as const, ['SIGKILL', KILLED_MS] as const]) {
      if (!this.send(signal)) break;
      for (const until = Date.now() + withinMs; this.send(0) && Date.now() < until; ) await pause(POLL_MS);
    }
    this.#guard.kill('SIGKILL');
  }
}

/** A program in the foreground of a terminal, and its child processes. */
class Descendants {
  readonly #id: number;

  constructor(id: number) {
    this.#id = id;
  }

  send(signal: NodeJS.Signals): void {
    const { stdout } = spawnSync('ps', ['-A', '-o', 'pid=,ppid='], { encoding: 'utf8' });
    const rows = (stdout ?? '').split('\n').map((line) => line.trim().split(/\s+/).map(Number));
    const found = [this.#id];
    for (const id of found) found.push(...rows.filter(([, parent]) => parent === id).map(([child = 0]) => child));
    for (const id of found) trySignal(id, signal);
  }

  /** Leaves remaining processes running, because in a terminal, the user can see them. */
  async end(): Promise<void> {}
}

/** Sends a signal to a process, or with a negative id to a group. Returns false if it has ended. */
function trySignal(id: number, signal: NodeJS.Signals | 0): boolean {
  try {
    return process.kill(id, signal);
  } catch {
    return false;
  }
}
