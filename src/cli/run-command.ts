// Runs programs for `paxmesh lock` and `paxmesh once`, and stops them with their child processes after a signal or a lost lock.
// Outside a terminal, the program gets its own process group, which never outlives the command. In a terminal, it stays in the
// foreground group, so this only finds processes whose parent is still running when it's time to stop them.
import { type ChildProcess, type StdioOptions, spawn, spawnSync } from 'node:child_process';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { constants } from 'node:os';
import type { Writable } from 'node:stream';
import { setTimeout as pause } from 'node:timers/promises';
import { connect } from '../../packages/client/src/connect.js';
import { PaxmeshError } from '../../packages/client/src/errors.js';
import type { Lock } from '../../packages/client/src/lock.js';
import type { Requests } from '../../packages/client/src/requests.js';
import type { OptionValues } from '../node/config/arguments.js';
import { tokenIn, urlsIn } from './client.js';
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
  const requests = connect({
    urls: urlsIn(values),
    token: tokenIn(values),
    group: values['group'] as string | undefined,
  });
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
 * Resolves with the exit status of the program, as a shell reports it, after ending the processes that it has left running. In a
 * terminal, those keep running unless this function has stopped the program.
 */
export async function runCommand(
  command: readonly string[],
  { env = {}, lock, graceMs = 0 }: RunOptions = {},
): Promise<number> {
  const [program = '', ...args] = command;
  // In a terminal the program stays in the foreground, so that Ctrl-C, Ctrl-Z and password prompts work.
  const isInForeground = process.stdin.isTTY === true;
  let processes: ProcessGroup | Descendants | undefined;
  const end = (name: NodeJS.Signals, withinMs = ENDING_MS): void => {
    processes?.send(name);
    // Earlier timers keep running, because a signal must not postpone the deadline of a lost lock.
    setTimeout(() => processes?.send('SIGKILL'), withinMs).unref();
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
    // The ids can be reused now, so later signals and timers must not reach them.
    processes = undefined;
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
    await endAll(this);
    this.#guard.kill('SIGKILL');
  }
}

/** A program in the foreground of a terminal, and its child processes. */
class Descendants {
  /** The program, and the processes that were told to end. Those can't be found again once their parent has exited. */
  #ids: readonly number[];

  constructor(id: number) {
    this.#ids = [id];
  }

  /** Returns false when all have ended. */
  send(signal: NodeJS.Signals | 0): boolean {
    const found = new Set(this.#ids);
    const rows = signal === 0 ? [] : listProcesses();
    for (const id of found) for (const [child = 0, parent] of rows) if (parent === id) found.add(child);
    const running = [...found].filter((id) => trySignal(id, signal));
    if (signal !== 'SIGSTOP' && signal !== 'SIGCONT') this.#ids = running;
    return running.length > 0;
  }

  /** Ends the processes that were told to end. Others keep running, because in a terminal, the user can see them. */
  end(): Promise<void> {
    return endAll(this);
  }
}

async function endAll(processes: ProcessGroup | Descendants): Promise<void> {
  for (const [signal, withinMs] of [['SIGTERM', LEFTOVERS_MS] as const, ['SIGKILL', KILLED_MS] as const]) {
    if (!processes.send(signal)) break;
    for (const until = Date.now() + withinMs; processes.send(0) && Date.now() < until; ) await pause(POLL_MS);
  }
}

/** Returns the id of each process, and that of its parent. Prefers /proc, because small container images have no `ps`. */
function listProcesses(): readonly (readonly number[])[] {
  if (!existsSync('/proc/self/status')) {
    const { stdout } = spawnSync('ps', ['-A', '-o', 'pid=,ppid='], { encoding: 'utf8' });
    return (stdout ?? '').split('\n').map((line) => line.trim().split(/\s+/).map(Number));
  }
  const ids = readdirSync('/proc').map(Number).filter(Number.isInteger);
  return ids.map((id) => {
    try {
      return [id, Number(/^PPid:\s+(\d+)/m.exec(readFileSync(`/proc/${id}/status`, 'utf8'))?.[1])];
    } catch {
      // The process has just exited.
      return [id];
    }
  });
}

/** Sends a signal to a process, or with a negative id to a group. Returns false if it has ended. */
function trySignal(id: number, signal: NodeJS.Signals | 0): boolean {
  try {
    return process.kill(id, signal);
  } catch {
    return false;
  }
}
