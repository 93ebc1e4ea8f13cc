// One attempt at a job. Once another server has the job, the log refuses the updates and the steps of this attempt.
import { AsyncLocalStorage } from 'node:async_hooks';
import { createHash } from 'node:crypto';
import { setTimeout as pause } from 'node:timers/promises';
import { isOutage, isPaxmeshError, PaxmeshError } from 'paxmesh/feature';
import type { HeldJob } from '../state/update-command.js';
import { resultText } from '../update/json.js';
import { refusePromise } from '../update/transaction.js';

/** Runs a step of a job. Its result is stored, and returned without running the step if the job runs again. */
export interface RunStep {
  /**
   * If `work` throws or its server dies, it runs again. Pass `key`, which is the same in each attempt, to services that
   * accept an idempotency key.
   */
  <Result>(name: string, work: (key: string) => Result | Promise<Result>): Promise<Result>;
  /** Like the function `update`, but takes effect exactly once, even if the job runs again. */
  update<Result>(name: string, change: () => Result): Promise<Result>;
}

/** What jobs use of the shared objects. */
export interface JobStore {
  /** Runs a function as `update` does, and stores what it returns as the result of the step. */
  submit(change: () => string, held: HeldJob, step: string): Promise<string>;
}

const RETRY_MS = 500;

const runs = new AsyncLocalStorage<JobRun>();
let runningCount = 0;

/** Returns the running job that has called this, or undefined. */
export function jobAround(store: JobStore): HeldJob | undefined {
  const run = runs.getStore();
  return run?.store === store && !run.isDone ? run.held : undefined;
}

export class JobRun {
  readonly store: JobStore;
  readonly held: HeldJob;
  /** True once the work has ended. Calls that it left running don't belong to the job. */
  isDone = false;
  readonly #key: string;
  readonly #read: () => Promise<readonly string[]>;
  #known: Promise<ReadonlyMap<string, string>> | null = null;
  readonly #names = new Set<string>();

  /** `key` is unique among all jobs. `read` returns the stored steps. */
  constructor(store: JobStore, held: HeldJob, key: string, read: () => Promise<readonly string[]>) {
    this.store = store;
    this.held = held;
    this.#key = key;
    this.#read = read;
  }

  async do<Result>(work: () => Result | Promise<Result>): Promise<Result> {
    runningCount += 1;
    try {
      return await runs.run(this, work);
    } finally {
      this.isDone = true;
      runningCount -= 1;
      // Before Node.js 24, an enabled storage slows down every promise of the process.
      if (runningCount === 0) runs.disable();
    }
  }

  readonly step: RunStep = Object.assign(
    <Result>(name: string, work: (key: string) => Result | Promise<Result>) =>
      this.#once<Result>(name, work, async (key) => {
        const text = this.#textOf(name, await work(key));
        return () => text;
      }),
    {
      update: <Result>(name: string, change: () => Result) =>
        this.#once<Result>(name, change, async () => () => this.#textOf(name, refusePromise(change()))),
    },
  );

  #textOf(name: string, result: unknown): string {
    return resultText(`the step ${name} of ${this.held.slice(0, 2).join(' ')}`, result);
  }

  /** `begin` returns a function that runs in `update`, and returns the result. Both are stored, or neither. */
  async #once<Result>(name: string, given: unknown, begin: (key: string) => Promise<() => string>): Promise<Result> {
    if (typeof name !== 'string' || typeof given !== 'function') {
      throw new TypeError("step takes a name and a function: await step('charge', async (key) => { … })");
    }
    if (this.#names.has(name)) {
      throw new TypeError(
        `this job has two steps named ${name}; give each its own name, such as \`${name}/\${user.id}\``,
      );
    }
    this.#names.add(name);
    this.#known ??= this.#stored();
    let text = (await this.#known).get(name);
    if (text === undefined) {
      const change = await begin(createHash('sha256').update(`${this.#key}\n${name}`).digest('base64url'));
      text = await this.#store(name, change);
    }
    return JSON.parse(text) as Result;
  }

  /** Returns the results of the stored steps by their names. */
  async #stored(): Promise<ReadonlyMap<string, string>> {
    return new Map((await this.#read()).map((row) => JSON.parse(row) as [string, string]));
  }

  /**
   * Retries during an outage, so that the finished work need not run again. Throws if another server has taken over the job,
   * or if this one stops.
   */
  async #store(name: string, change: () => string): Promise<string> {
    for (let hasFailed = false; ; hasFailed = true) {
      try {
        // The step may have been stored although the call failed.
        const known = hasFailed ? (await this.#stored()).get(name) : undefined;
        return known ?? (await this.store.submit(change, this.held, name));
      } catch (error) {
        if (!isOutage(error) || isPaxmeshError(error, 'draining', 'halted')) throw stepRefused(name, error);
        await pause(RETRY_MS, undefined, { ref: false });
      }
    }
  }
}

/** If the result is too large, returns an error that fails the job for good, because another attempt would store the same. */
function stepRefused(name: string, error: unknown): unknown {
  if (!(error instanceof PaxmeshError) || error.code !== 'value-too-large') return error;
  const text = `the step ${name} stores too much, so return only what you need: ${error.message}`;
  return Object.assign(new Error(text, { cause: error }), { name: 'UnrecoverableError' });
}
