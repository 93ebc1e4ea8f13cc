// Takes the jobs of one worker, and knows which of them are running. While the worker is idle, it can take a job early:
// in the commit that adds the job, before BullMQ asks for it.
import { PaxmeshError } from '@paxmesh/client';
import type { JobJson, WorkerOptions } from 'bullmq';
import type { Calls } from './calls.js';
import type { IdleWorker, QueuesClient, Send } from './connection.js';

/** `limitedMs`: how long the rate limit lasts. `dueAt`: when the next delayed job is due. */
export type NextJob = [job: JobJson | null, id: string, limitedMs: number, dueAt: number];

interface TakenEarly {
  readonly token: string;
  /** Resolves with null if the command failed. */
  readonly next: Promise<NextJob | null>;
}

interface Parts {
  readonly qualifiedName: string;
  readonly settings: Partial<Pick<WorkerOptions, 'name' | 'lockDuration' | 'limiter' | 'maxStalledCount'>>;
  readonly connection: Pick<QueuesClient, 'running' | 'idle' | 'isEnding'>;
  readonly calls: Calls;
}

export class JobTaker implements IdleWorker {
  readonly qualifiedName: string;
  readonly #settings: Parts['settings'];
  readonly #connection: Parts['connection'];
  readonly #calls: Calls;
  /** The last token with which BullMQ has asked for a job. While the worker waits: the one that it will use next. */
  #token = '';
  #early: TakenEarly | null = null;
  /** Tokens of commands that failed, so it's unknown whether they took a job. */
  readonly #uncertain = new Set<string>();
  #isClosed = false;

  constructor({ qualifiedName, settings, connection, calls }: Parts) {
    this.qualifiedName = qualifiedName;
    this.#settings = settings;
    this.#connection = connection;
    this.#calls = calls;
  }

  /** Returns the job that was taken early, or takes one. */
  async take(token: string, name?: string): Promise<NextJob> {
    this.#token = token;
    const early = await this.#claimEarly();
    if (early?.token === token) return early.next;
    // BullMQ has chosen another token than expected.
    if (early !== null) await this.giveBack(early.id, early.token);
    if (this.#connection.isEnding) return [null, '', 0, 0];
    const calls = this.#calls;
    return this.#take(calls.take.bind(calls), token, name).catch(() => this.#take(calls.do.bind(calls), token, name));
  }

  /** See IdleWorker. */
  takeEarly(send: Send): boolean {
    const token = this.#token;
    if (this.#early !== null || this.#connection.running.has(token)) return false;
    // If this fails, `#take` remembers whether the worker must ask again.
    const early = { token, next: this.#take(send, token).catch(() => null) };
    this.#early = early;
    void this.#mayHaveTakenEarly().then((mayHave) => {
      if (mayHave) this.#calls.endWait();
      // The queue is paused or limited, or another worker was faster.
      else if (this.#early === early) this.#early = null;
    });
    return true;
  }

  /** Resolves when there might be a job. Has no time limit. */
  async waitForJob(): Promise<void> {
    const { idle } = this.#connection;
    this.#token = tokenAfter(this.#token);
    if (this.#token !== '') idle.add(this);
    try {
      await this.#untilReady();
    } catch (error) {
      if (!(await this.#mayHaveTakenEarly())) throw error;
    } finally {
      idle.delete(this);
    }
  }

  /** Returns the argument with which a command that ends a job takes the next one, unless the worker is stopping. */
  nextWith(token: string): object | undefined {
    return this.#isClosed || this.#connection.isEnding ? undefined : this.#worker(token);
  }

  /** Waits for a command that ends the job of this token, or takes one. Its result may be the next job. */
  async track<Result extends NextJob | number>(token: string, command: Promise<Result>): Promise<Result> {
    const { running } = this.#connection;
    running.set(token, { worker: this, id: null });
    let id: string | null = null;
    try {
      const result = await command;
      id = idIn(result);
      return result;
    } finally {
      if (id === null || this.#isClosed) running.delete(token);
      else running.set(token, { worker: this, id });
    }
  }

  /** Lets another worker have the job. Returns how many milliseconds the rate limit still lasts. */
  giveBack(id: string, token: string): Promise<number> {
    const refused = { command: 'moveJobFromActiveToWait', jobId: id, state: 'active' };
    return this.track(token, this.#calls.must<number>(refused, 'moveJobFromActiveToWait', id, token));
  }

  /** Gives back a job that BullMQ hasn't asked for. */
  async close(): Promise<void> {
    this.#isClosed = true;
    const early = await this.#claimEarly();
    // If this fails, another worker gets the job when its lock ends.
    if (early !== null) await this.giveBack(early.id, early.token).catch(() => undefined);
    const { running } = this.#connection;
    for (const [token, { worker }] of running) if (worker === this) running.delete(token);
  }

  /** Returns the job that was taken early, only once. */
  async #claimEarly(): Promise<{ readonly id: string; readonly token: string; readonly next: NextJob } | null> {
    const early = this.#early;
    if (early === null) return null;
    this.#early = null;
    const next = await early.next;
    if (next === null) return null;
    const id = idIn(next);
    return id === null ? null : { id, token: early.token, next };
  }

  async #mayHaveTakenEarly(): Promise<boolean> {
    if (this.#early === null) return false;
    const { token, next } = this.#early;
    const taken = await next;
    return taken === null ? this.#uncertain.has(token) : idIn(taken) !== null;
  }

  async #take(send: Send, token: string, name?: string): Promise<NextJob> {
    const isRepeated = this.#uncertain.delete(token);
    try {
      return await this.track(token, send<NextJob>('moveToActive', this.#worker(token, name), isRepeated));
    } catch (error) {
      if (!(error instanceof PaxmeshError && error.outcome === 'none')) this.#uncertain.add(token);
      throw error;
    }
  }

  #worker(token: string, name = this.#settings.name): object {
    const { lockDuration, limiter, maxStalledCount: stalledMax } = this.#settings;
    return { token, name, lockDuration, limiter, stalledMax };
  }

  async #untilReady(): Promise<void> {
    /** When the next delayed job is due, as far as this worker knows. */
    let dueAt: number | null = null;
    while (this.#early === null) {
      if (this.#connection.isEnding) await this.#calls.pause();
      const ms: number = dueAt === null ? Number.POSITIVE_INFINITY : dueAt - Date.now();
      if (ms <= 0) return;
      const news: number | null = await this.#calls.wait<number>(ms, 'ready', dueAt);
      if (news === 0) return;
      dueAt = news ?? dueAt;
    }
  }
}

/** Returns the id of the job that a command has taken, or null. */
function idIn(result: NextJob | number): string | null {
  if (typeof result === 'number') return null;
  const [job, id] = result;
  return job === null ? null : id;
}

/** Returns the token with which BullMQ will ask for the next job. Empty if it doesn't number the tokens. */
function tokenAfter(token: string): string {
  const [, worker, number] = /^(.+:)(\d+)$/.exec(token) ?? [];
  return worker === undefined ? '' : `${worker}${Number(number) + 1}`;
}
