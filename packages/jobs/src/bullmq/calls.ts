// The commands and queries of one queue. Both are lists: the name, the queue, the caller's time (only in a command)
// and the arguments.
import { setTimeout as pause } from 'node:timers/promises';
import { PaxmeshError } from '@paxmesh/client';
import { CLOSED, type QueuesClient } from './connection.js';
import { errorOf, type Refused } from './refusal.js';

/** Codes of errors that are about the command itself. All others are about the cluster or the connection. */
const ABOUT_COMMAND: readonly string[] = ['invalid-request', 'value-too-large', 'command-rejected', 'machine-failed'];
/** Longest wait that a node accepts. */
const WAIT_MS_MAX = 60_000;
const REPEAT_MS = 5000;

export class Calls {
  readonly #connection: QueuesClient;
  readonly #queue: string;
  /** Only for a worker, which waits for the end of an outage. Called if that takes long. */
  readonly #report: ((error: unknown) => void) | undefined;
  #waiting = new AbortController();

  constructor(connection: QueuesClient, queue: string, report?: (error: unknown) => void) {
    this.#connection = connection;
    this.#queue = queue;
    this.#report = report;
  }

  async do<Result>(command: string, ...args: readonly unknown[]): Promise<Result> {
    const { commands, workerCommands } = this.#connection;
    const json = this.#command(command, args);
    if (this.#report === undefined) return commands.do(json);
    try {
      return await workerCommands.do<Result>(json);
    } catch (error) {
      if (isAboutCommand(error)) throw error;
      this.#report(error);
      throw repeatable(error);
    }
  }

  /** Sends a command that takes a job. Throws if it fails, and must then be repeated with `do`. */
  take<Result>(command: string, ...args: readonly unknown[]): Promise<Result> {
    return this.#connection.takes.do(this.#command(command, args));
  }

  /** Throws BullMQ's error if the command had no effect. */
  async must<Result>(refused: Refused, ...call: Parameters<typeof this.do>): Promise<Result> {
    const result = await this.do<Result>(...call);
    if (typeof result === 'number' && result < 0) throw errorOf(result, refused);
    return result;
  }

  async ask<Answer>(query: string, ...args: readonly unknown[]): Promise<Answer> {
    return (await this.#connection.machine).read<Answer>(this.#query(query, args));
  }

  /**
   * Returns the answer as soon as it is not null, or null after `ms` or a minute. Throws if `stopWaiting` was called.
   */
  async wait<Answer>(ms: number, query: string, ...args: readonly unknown[]): Promise<Answer | null> {
    const { signal } = this.#waiting;
    try {
      // The node learns of new jobs anyway, so it need not ask the others first.
      const waiting = { waitMs: Math.min(ms, WAIT_MS_MAX), signal, read: 'local' } as const;
      return await (await this.#connection.machine).read<Answer | null>(this.#query(query, args), waiting);
    } catch (error) {
      // BullMQ would repeat the call immediately.
      if (!signal.aborted) await this.pause();
      throw signal.aborted ? new Error(CLOSED) : error;
    }
  }

  /** Ends only the current wait, which throws. */
  endWait(): void {
    if (this.#waiting.signal.aborted) return;
    this.stopWaiting();
    this.waitAgain();
  }

  /** Waits a few seconds, or until `stopWaiting` is called. */
  async pause(): Promise<void> {
    await pause(REPEAT_MS, undefined, { signal: this.#waiting.signal }).catch(() => undefined);
  }

  /** Ends the current wait and all others, until `waitAgain`. They throw. */
  stopWaiting(): void {
    this.#waiting.abort();
  }

  waitAgain(): void {
    if (this.#waiting.signal.aborted) this.#waiting = new AbortController();
  }

  #command(name: string, args: readonly unknown[]): string {
    return JSON.stringify([name, this.#queue, Date.now(), ...args]);
  }

  #query(name: string, args: readonly unknown[]): string {
    return JSON.stringify([name, this.#queue, ...args]);
  }
}

function isAboutCommand(error: unknown): boolean {
  return error instanceof PaxmeshError && ABOUT_COMMAND.includes(error.code);
}

/**
 * Returns an error that makes a worker wait before it repeats the call. After other errors it would repeat the call
 * immediately, or fail the job.
 */
function repeatable(error: unknown): Error {
  return Object.assign(new Error((error as Error).message, { cause: error }), { code: 'ECONNREFUSED' });
}
