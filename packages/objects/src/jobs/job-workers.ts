// Does the jobs of this server, one BullMQ worker for each name. When the server stops, other servers continue with the
// jobs that are not finished.
import { setTimeout as pause } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { type AppFunction, errorOf, ofApp, report } from 'paxmesh/feature';
import { resultText } from '../update/json.js';
import { type BullJob, loadBull, type Queue, type Worker } from './bull.js';
import { reportFailure, WorkerErrors } from './job-errors.js';
import type { JobsOptions } from './job-options.js';
import { JobRun, type JobStore, type RunStep } from './job-run.js';
import { CRON_WORKER, endSchedule, keepSchedule, NOT_DONE, scheduleOf } from './job-schedule.js';

/** A job while its work runs: BullMQ's `Job`, with `signal` and `step`. */
export interface RunningJob<Data = unknown> {
  readonly id?: string | undefined;
  readonly name: string;
  readonly data: Data;
  /** How often the work has failed. */
  readonly attemptsMade: number;
  readonly timestamp: number;
  /**
   * Fires when this server stops, can't reach a majority of the job's group, or has lost the job to another one. If the
   * work then throws, it begins again, which doesn't count as an attempt. A server that stops waits a second for the work
   * to end, and then leaves the job to the others.
   */
  readonly signal: AbortSignal;
  readonly step: RunStep;
  updateProgress(progress: number | string | object): Promise<void>;
  log(row: string): Promise<number>;
}

export type Work<Data> = (data: Data, job: RunningJob<Data>) => unknown;

/** Replaced if the job is defined again. */
export interface JobDefinition {
  readonly name: string;
  readonly work: Work<never>;
  readonly options: JobsOptions;
  /** The address and line of the call, as in a stack trace. */
  readonly place: string;
  /** The same for all that modules define while they are loaded together. */
  readonly turn: number;
}

/** What jobs and BullMQ's storage use of a client of this node. */
export interface Client {
  machine(name: string): { read<Answer>(question: string, options?: { readonly read: 'local' }): Promise<Answer> };
  /** The node waits for the task before it stops. */
  beforeClose(task: () => Promise<void>): () => void;
}

const CONCURRENCY = 10;
/** How often a job begins again because its server died. BullMQ's default is 1, so two deploys could end a job. */
const RESTARTS_MAX = 20;
/** How long jobs can take to end when the server stops. */
const LAST_MS = 1000;
const STOPPING = 'this server is stopping';
const CUT_OFF = 'this server cannot reach the others';

export class JobWorkers {
  readonly #store: JobStore;
  /** Returns a client of this node for the group, once the node is ready. Null if it has stopped before. */
  readonly #client: () => Promise<Client | null>;
  readonly #defined = new Map<string, JobDefinition>();
  /** Also those of former definitions, which take no new jobs. */
  readonly #workers: Worker[] = [];
  /** Only for schedules. */
  readonly #queues = new Map<string, Queue>();
  /** One function for each running job, which stops waiting for its work. */
  readonly #running = new Set<() => void>();
  #ended: Promise<void> | null = null;

  constructor(store: JobStore, client: () => Promise<Client | null>) {
    this.#store = store;
    this.#client = client;
  }

  /** Starts to run the jobs of a name. Replaces a former definition, or throws TypeError if that is from another module. */
  define(definition: JobDefinition): void {
    const former = this.#defined.get(definition.name);
    checkFormer(former, definition);
    if (former !== undefined && isDeepStrictEqual(former.options, definition.options)) {
      Object.assign(former, definition);
      return;
    }
    this.#defined.set(definition.name, definition);
    this.#start(definition).catch((error) => report(`this server cannot run the jobs named ${definition.name}`, error));
  }

  async #start(definition: JobDefinition): Promise<void> {
    const { name, options } = definition;
    const [{ Worker, Queue, nextTime }, connection] = await Promise.all([loadBull(), this.#client()]);
    const schedule = scheduleOf(options);
    if (schedule !== null) nextTime(Date.now(), schedule);
    const isOver = (): boolean => this.#ended !== null || this.#defined.get(name) !== definition;
    if (connection === null || isOver()) return;
    if (this.#workers.length === 0) connection.beforeClose(() => this.end());
    for (const former of this.#workers) if (former.name === name) void former.close();
    const { concurrency = CONCURRENCY, cron } = options;
    const errors = new WorkerErrors(name);
    const open = (): Queue => {
      const known = this.#queues.get(name);
      if (known !== undefined) return known;
      const queue = new Queue(name, { connection, skipMetasUpdate: true });
      queue.on('error', errors.add);
      this.#queues.set(name, queue);
      return queue;
    };
    const run = (job: BullJob, token: string, signal: AbortSignal) => {
      const { queueQualifiedName: key, id = '', timestamp } = job;
      const read = () => connection.machine('job').read<readonly string[]>(JSON.stringify(['steps', key, id]));
      const attempt = new JobRun(this.#store, [key, id, token], `${key}:${id}:${timestamp}`, read);
      const running = Object.assign(job, { signal, step: attempt.step }) as unknown as RunningJob<never>;
      const start = ofApp(async () => {
        const isEnded = cron === undefined && job.repeatJobKey != null && (await endSchedule(open(), job));
        if (isEnded) return NOT_DONE;
        const result = await attempt.do(() => definition.work(running.data, running));
        return JSON.parse(resultText(`the job ${name} ${id}`, result));
      });
      return this.#unlessStopped(job, token, signal, start);
    };
    const worker = new Worker(name, run, {
      connection,
      concurrency,
      maxStalledCount: RESTARTS_MAX,
      ...(cron !== undefined && { name: CRON_WORKER }),
    });
    worker.on('failed', reportFailure);
    worker.on('error', errors.add);
    worker.on('active', errors.clear);
    worker.on('lockRenewalFailed', (ids) => {
      for (const id of ids) worker.cancelJob(id, 'another server has this job');
    });
    this.#workers.push(worker);
    if (cron !== undefined) await keepSchedule(open(), name, options, isOver);
  }

  async #unlessStopped(
    job: BullJob,
    token: string,
    signal: AbortSignal,
    work: AppFunction<() => unknown>,
  ): Promise<unknown> {
    if (this.#ended !== null) return this.#giveBack(job, token);
    let stopWaiting = (): void => undefined;
    const isLate = new Promise<never>((_, reject) => {
      stopWaiting = () => reject(new Error(STOPPING));
    });
    this.#running.add(stopWaiting);
    try {
      return await Promise.race([work(), isLate]);
    } catch (error) {
      if (this.#ended === null && signal.reason !== CUT_OFF) throw failureOf(error);
      return await this.#giveBack(job, token);
    } finally {
      this.#running.delete(stopWaiting);
    }
  }

  /** Lets another server begin the job again. */
  async #giveBack(job: BullJob, token: string): Promise<never> {
    await job.moveToWait(token);
    // BullMQ then leaves the job where it is.
    throw Object.assign(new Error(STOPPING), { name: 'WaitingError' });
  }

  /** Called when other servers could take this one for dead, and begin its jobs again. */
  cancel(): void {
    for (const worker of this.#workers) worker.cancelAllJobs(CUT_OFF);
  }

  /** Takes no new jobs. Resolves when the running ones have finished or were handed to other servers. */
  end(): Promise<void> {
    this.#ended ??= this.#end();
    return this.#ended;
  }

  async #end(): Promise<void> {
    const closed = Promise.all(this.#workers.map((worker) => worker.close()));
    for (const worker of this.#workers) worker.cancelAllJobs(STOPPING);
    await Promise.race([closed, pause(LAST_MS, undefined, { ref: false })]);
    for (const stopWaiting of this.#running) stopWaiting();
    await closed;
    await Promise.all(Array.from(this.#queues.values(), (queue) => queue.close()));
  }
}

/**
 * Throws TypeError if two modules define different jobs of the same name. Development servers and tests load a module again,
 * and bundles can have the same one in several files.
 */
export function checkFormer(former: JobDefinition | undefined, { name, work, place, turn }: JobDefinition): void {
  if (former === undefined || String(former.work) === String(work)) return;
  if (fileOf(former.place) === fileOf(place) && former.turn !== turn) return;
  throw new TypeError(`there are two jobs named ${name}, so give each its own name: ${former.place} and ${place}`);
}

/** Development servers add a query to the address of a module. */
function fileOf(place: string): string {
  return place.replace(/([?#][^/]*)?:\d+:\d+$/, '');
}

/** Returns what BullMQ can store: it needs a message and a stack, and treats errors with some names in a special way. */
function failureOf(thrown: unknown): Error {
  const { message, name, stack } = errorOf(thrown);
  const isFinal = name === 'UnrecoverableError';
  return Object.assign(new Error(message, { cause: thrown }), { stack, name: isFinal ? name : 'Error' });
}
