// The queues of BullMQ for the jobs that updates add: each name is a queue. BullMQ is only loaded if an app defines jobs.
import { PaxmeshError } from 'paxmesh/feature';
import type { Json } from '../state/rows.js';
import { jsonOf } from '../update/json.js';
import type { AddedJob, Transaction } from '../update/transaction.js';
import { checkBull, loadBull, type Queue } from './bull.js';
import { checkJobsOptions, type JobOptions, type JobsOptions, optionsFor } from './job-options.js';
import { scheduleOf } from './job-schedule.js';
import type { Client, JobDefinition, Work } from './job-workers.js';

/**
 * Adds a job. Within `update`, it is stored with the changes, and this returns nothing. Elsewhere, resolves when the job is
 * stored.
 */
export type AddJob<Data> = (data: Data, options?: JobOptions) => Promise<void> | undefined;

/** Most jobs in a command. The rest of an update's commands can wait for the next instance. */
const JOBS_MAX = 200;

let turn = 0;

/** `job`: the function that the app has called. Throws if BullMQ is missing. */
export function defineJob<Data>(
  name: string,
  work: Work<Data>,
  options: JobsOptions,
  job: (...given: never[]) => unknown,
): JobDefinition {
  if (typeof name !== 'string' || !/^[^:]+$/.test(name) || typeof work !== 'function') {
    throw new TypeError("job takes a name without a colon and a function: job('send-ticket', async (data) => { … })");
  }
  checkJobsOptions(name, options);
  checkBull(name, scheduleOf(options));
  queueMicrotask(() => {
    turn += 1;
  });
  return { name, work, options, place: callerOf(job), turn };
}

/** Returns where a running function was called. */
function callerOf(called: (...given: never[]) => unknown): string {
  const trace: { stack?: unknown } = {};
  Error.captureStackTrace(trace, called);
  return /^ +at (?:.*? \()?(.+?:\d+:\d+)\)?$/m.exec(String(trace.stack))?.[1] ?? 'an unknown place';
}

/** Returns the function that adds jobs of this name. */
export function adderOf<Data>(
  { name, options }: JobDefinition,
  state: () => { readonly transaction: Transaction | null } | null,
  update: (change: () => void) => Promise<void>,
): AddJob<Data> {
  return (data, own) => {
    // The caller may still change the object.
    const copy = JSON.parse(JSON.stringify(jsonOf(data ?? null, `the data of ${name}`))) as Json;
    const job = { name, data: copy, options: optionsFor(name, options, own) };
    const transaction = state()?.transaction ?? null;
    if (transaction === null) return update(() => state()?.transaction?.addJob(job));
    if (!transaction.isOpen) throw new TypeError(`a function for live only reads, so it cannot add the job ${name}`);
    transaction.addJob(job);
    return undefined;
  };
}

/** A command of BullMQ's storage that adds jobs, or lets an idle worker take one. */
type Command =
  | readonly ['addJobs', queue: string, now: number, options: unknown, jobs: readonly unknown[]]
  | readonly ['moveToActive', queue: string, now: number, worker: { readonly token: string }];

/** Collects the commands of BullMQ's queues, so that they can be added to those of an update. */
export class JobQueues {
  readonly #client: () => Promise<Client | null>;
  readonly #queues = new Map<string, Queue>();
  #commands: Command[] = [];
  /** Resolves when they are committed. */
  #committed: Promise<unknown> = Promise.resolve();
  #isClosed = false;

  constructor(client: () => Promise<Client | null>) {
    this.#client = client;
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.all([...this.#queues.values()].map((each) => each.close()));
  }

  /**
   * Calls `submit` with the commands that add these jobs, and give them to idle workers of this process. Must not be called
   * again before it has ended.
   */
  add<Result>(jobs: readonly AddedJob[], submit: (commands: readonly unknown[]) => Promise<Result>): Promise<Result> {
    const commands = this.#commandsFor(jobs).catch((cause) => {
      // BullMQ's queues are closed by then.
      throw this.#isClosed ? new PaxmeshError('draining', 'this server is stopping', { cause }) : cause;
    });
    const committed = commands.then(submit);
    this.#committed = committed;
    return committed;
  }

  async #commandsFor(jobs: readonly AddedJob[]): Promise<readonly Command[]> {
    const byName = new Map<string, AddedJob[]>();
    for (const job of jobs) {
      const others = byName.get(job.name);
      if (others === undefined) byName.set(job.name, [job]);
      else others.push(job);
    }
    this.#commands = [];
    for (const [name, added] of byName) {
      const queue = this.#queues.get(name) ?? (await this.#open(name));
      const all = added.map(({ data, options }) => ({ name, data, opts: options }));
      for (let from = 0; from < all.length; from += JOBS_MAX) await queue.addBulk(all.slice(from, from + JOBS_MAX));
    }
    return this.#commands;
  }

  async #open(name: string): Promise<Queue> {
    const [{ Queue }, workersOf] = await Promise.all([loadBull(), this.#client()]);
    const propose = async (json: string) => {
      const commands = JSON.parse(json) as Command[];
      this.#commands.push(...commands);
      // BullMQ expects the ids of added jobs, which are never used, and the job that a worker takes.
      return {
        result: commands.map((command) => (command[0] === 'addJobs' ? command[4].map(String) : this.#taken(command))),
      };
    };
    const queue = new Queue(name, {
      connection: { machine: () => ({ propose, read: async () => null }), ...(workersOf && { workersOf }) },
      skipMetasUpdate: true,
    });
    this.#queues.set(name, queue);
    return queue;
  }

  /** Returns what the worker has after the commit. */
  async #taken([, queue, , { token }]: Extract<Command, readonly ['moveToActive', ...unknown[]]>): Promise<unknown> {
    await this.#committed;
    // Only its workers take jobs.
    const client = (await this.#client()) as Client;
    const answer = client.machine('job').read(JSON.stringify(['taken', queue, token]), { read: 'local' });
    // The worker then asks again, because it might have a job.
    return answer.catch((cause) => Promise.reject(new Error('the job that was taken cannot be read', { cause })));
  }
}
