// The interface that BullMQ calls. Each method sends one command or one question to the machine `job`. Waiting adds
// nothing to the log.
import { EventEmitter } from 'node:events';
import { PaxmeshError } from '@paxmesh/client';
import type {
  BackendFactory,
  DependenciesOpts,
  IQueueBackend,
  JobJson,
  JobProgress,
  JobState,
  JobsOptions,
  JobType,
  KeepJobs,
  KeysMap,
  MinimalJob,
  MoveToDelayedOpts,
  MoveToWaitingChildrenOpts,
  ParentKeyOpts,
  QueueBaseOptions,
  RepeatableOptions,
  RetryJobOpts,
  RetryOptions,
  WorkerOptions,
} from 'bullmq';
import { Calls } from './calls.js';
import { connect, type IdleWorker, type PaxmeshConnection, type QueuesClient, type Send } from './connection.js';
import { resultRefused, shortened, shortFailure } from './long-texts.js';
import { packed, partsOf } from './new-jobs.js';
import { errorOf } from './refusal.js';

export const createPaxmeshBackend: BackendFactory<PaxmeshBackend, PaxmeshConnection> = (name, opts, options) =>
  new PaxmeshBackend(name, opts, connect(opts.connection), options?.withBlockingConnection ? 'worker' : 'queue');

type Settings = QueueBaseOptions<PaxmeshConnection> & Partial<Omit<WorkerOptions, 'connection'>>;
/** A `sibling` is created by `forQueue`, and closed with the backend that created it. */
type Role = 'queue' | 'worker' | 'sibling';
/** The job, its id, how long the rate limit lasts, and when the next delayed job is due. */
type NextJob = [JobJson | null, string, number, number];
/** What a worker took while it waited, until BullMQ asks for it. `next` resolves with null if the command failed. */
interface TakenEarly {
  readonly token: string;
  readonly next: Promise<NextJob | null>;
}
type Removal = boolean | number | KeepJobs | undefined;
type Finished = 'completed' | 'failed';
type ChildKind = 'processed' | 'unprocessed' | 'ignored' | 'failed';
/** The key of each child, with its result or the reason why it failed. */
type Children = readonly (readonly [string, string])[];
/** The first of the requested rows. `total` is the size of the whole list. */
interface Part<Row> {
  readonly total: number;
  readonly rows: readonly Row[];
}
type Dependencies = Awaited<ReturnType<IQueueBackend['getDependencies']>>;
type Scheduler = { readonly fields: Record<string, string>; readonly nextMillis: number };

/** Maximum number of jobs that one command handles. */
const PORTION = 1000;
const CHILDREN_PAGE = 20;
const KEYS = [
  ...['', 'active', 'wait', 'waiting-children', 'paused', 'id', 'delayed', 'prioritized', 'stalled-check', 'completed'],
  ...['failed', 'stalled', 'repeat', 'limiter', 'meta', 'events', 'pc', 'marker', 'de'],
];

export class PaxmeshBackend extends EventEmitter implements IQueueBackend, IdleWorker {
  readonly minimumBlockTimeout = 0.001;
  readonly qualifiedName: string;
  readonly keys: KeysMap;
  closing: Promise<void> | undefined;
  readonly #name: string;
  readonly #settings: Settings;
  readonly #connection: QueuesClient;
  readonly #role: Role;
  readonly #calls: Calls;
  readonly #send: Send = (...call) => this.#calls.do(...call);
  /** Fails after the usual timeout, for calls that a worker repeats itself. */
  readonly #timedCalls: Calls;
  /** Resolves even if the start failed. */
  #begun: Promise<void> | undefined;
  /** Resolves with the id of the last event at the start. */
  #ready: Promise<string> | undefined;
  /** The last token with which BullMQ has asked for a job. */
  #token = '';
  #early: TakenEarly | undefined;
  /** Tokens of commands that failed, so it's unknown whether they took a job. */
  readonly #uncertain = new Set<string>();

  constructor(name: string, settings: Settings, connection: QueuesClient, role: Role) {
    super();
    this.#name = name;
    this.#settings = settings;
    this.#connection = connection;
    this.#role = role;
    this.qualifiedName = `${settings.prefix ?? 'bull'}:${name}`;
    this.keys = Object.fromEntries(KEYS.map((key) => [key, this.toKey(key)])) as KeysMap;
    this.#timedCalls = new Calls(connection, this.qualifiedName);
    const report = (error: unknown): void => {
      if (this.closing === undefined) this.emit('error', error);
    };
    this.#calls = role === 'worker' ? new Calls(connection, this.qualifiedName, report) : this.#timedCalls;
    if (role === 'sibling') return;
    connection.join();
    this.#begun = this.waitUntilReady().catch(report);
  }

  // The connection

  async waitUntilReady(): Promise<void> {
    this.#ready ??= this.#begin().catch((error) => {
      this.#ready = undefined;
      throw error;
    });
    await this.#ready;
  }

  async #begin(): Promise<string> {
    // A flow producer has no queue of its own, and its next call says whether the flow was added.
    const lastEvent = this.#name === '' ? '' : await this.#calls.ask<string>('lastEvent');
    const { name } = this.#settings;
    if (this.#role === 'worker') await this.setName(this.clientName(name && `:w:${name}`));
    this.emit('ready');
    return lastEvent;
  }

  close(): Promise<void> {
    this.closing ??= this.#close();
    return this.closing;
  }

  async #close(): Promise<void> {
    this.#calls.stopWaiting();
    const early = this.#early;
    this.#early = undefined;
    const next = await early?.next;
    // BullMQ has not waited for its job. If this fails, another worker gets it when its lock ends.
    if (early && next?.[0]) await this.moveJobFromActiveToWait(next[1], early.token).catch(() => undefined);
    const { running } = this.#connection;
    for (const [token, { worker }] of running) if (worker === this) running.delete(token);
    if (this.#role !== 'sibling') {
      await this.#connection.presence.remove(this);
      await this.#connection.leave();
    }
    this.emit('close');
  }

  async disconnect(): Promise<void> {
    this.#calls.stopWaiting();
  }

  async disconnectBlocking(): Promise<void> {
    this.#calls.stopWaiting();
  }

  async reconnectBlocking(): Promise<void> {
    this.#calls.waitAgain();
  }

  setName(name: string): Promise<void> {
    return this.#connection.presence.add(this, name);
  }

  forQueue(queueName: string, prefix = this.#settings.prefix): PaxmeshBackend {
    const settings = { ...this.#settings, ...(prefix !== undefined && { prefix }) };
    return new PaxmeshBackend(queueName, settings, this.#connection, 'sibling');
  }

  toKey(type: string): string {
    return `${this.qualifiedName}:${type}`;
  }

  parseNodeKey(key: string): { prefix: string; queueName: string; id: string } {
    const [, prefix = '', queueName = '', id = ''] = /^(.*?):([^:]*):((?:repeat:.*)?[^:]*)$/s.exec(key) ?? [];
    return { prefix, queueName, id };
  }

  clientName(suffix = ''): string {
    return `${this.#settings.prefix ?? 'bull'}:${Buffer.from(this.#name).toString('base64')}${suffix}`;
  }

  async getClientList(): Promise<string[]> {
    return [await this.#connection.presence.list()];
  }

  // Adding

  async addJob(job: JobJson, jobId: string, parentKeyOpts?: ParentKeyOpts): Promise<string> {
    const [id] = await this.addJobs([{ job, jobId, ...(parentKeyOpts && { parentKeyOpts }) }]);
    return id as string;
  }

  async addJobs(entries: Parameters<IQueueBackend['addJobs']>[0]): Promise<string[]> {
    // Sends all parts now, so that jobs that the app adds afterwards come after these. But none before the list is complete,
    // because that fails if a job cannot be written as JSON.
    const parts: Promise<(string | number)[]>[] = [];
    for (const part of [...partsOf(entries)]) {
      parts.push(this.#calls.do('addJobs', ...packed(part)));
      this.#wakeIdle(part.filter(({ job }) => !job.opts.delay).length);
    }
    const ids: (string | number)[] = [];
    const errors: PaxmeshError[] = [];
    // They are answered in this order.
    for (const added of parts) {
      try {
        ids.push(...(await added));
      } catch (error) {
        errors.push(error as PaxmeshError);
      }
    }
    if (errors.length > 0) {
      explain(errors.find(({ outcome }) => outcome !== 'none') ?? errors[0], entries.length, ids.length);
    }
    return ids.map((id, index) => {
      if (typeof id === 'string') return id;
      throw errorOf(id, { command: 'addJob', parentKey: entries[index]?.parentKeyOpts?.parentKey });
    });
  }

  async addFlow(entries: Parameters<IQueueBackend['addFlow']>[0]): Promise<[Error | null, string | number][]> {
    const jobs = entries.map(({ jobData: job, prefix, queueName, ...rest }) => {
      return { job, queue: `${prefix}:${queueName}`, ...rest };
    });
    const added = this.#calls.do<(string | number)[]>('addFlow', ...packed(jobs));
    const ids = await added.catch((error) => explain(error, jobs.length));
    return ids.map((id) => [null, id]);
  }

  /** Lets idle workers of this process take the jobs that were just added. */
  #wakeIdle(count: number): void {
    const { workers } = this.#connection;
    let left = count;
    for (const worker of workers.idle) {
      if (left === 0 || workers.isEnding) return;
      if (worker.qualifiedName === this.qualifiedName && worker.takeEarly(this.#send)) left -= 1;
    }
  }

  // Working

  #worker(token: string, name = this.#settings.name) {
    const { lockDuration, limiter, maxStalledCount: stalledMax } = this.#settings;
    return { token, name, lockDuration, limiter, stalledMax };
  }

  #next(token: string, fetchNext = false) {
    return fetchNext && !this.closing && !this.#connection.isEnding ? this.#worker(token) : undefined;
  }

  /** Sends a command that ends a worker's job, or takes one. The result may begin with the job that the worker now has. */
  async #working<Result>(token: string, command: Promise<Result>): Promise<Result> {
    const { running } = this.#connection;
    running.set(token, { worker: this, id: null });
    let id: string | null = null;
    try {
      const result = await command;
      if (Array.isArray(result) && result[0] !== null) id = result[1];
      return result;
    } finally {
      if (id === null || this.closing) running.delete(token);
      else running.set(token, { worker: this, id });
    }
  }

  async moveToActive(token: string, name?: string): Promise<NextJob> {
    // A worker must be listed before it gets a job.
    await this.#begun;
    this.#token = token;
    const early = this.#early;
    this.#early = undefined;
    const next = await early?.next;
    if (early !== undefined && next != null && next[0] !== null) {
      if (early.token === token) return next;
      // BullMQ has chosen another token than expected.
      await this.moveJobFromActiveToWait(next[1], early.token);
    }
    if (this.#connection.isEnding) return [null, '', 0, 0];
    const take: Send = (...call) => this.#calls.take(...call);
    return this.#take(take, token, name).catch(() => this.#take(this.#send, token, name));
  }

  async #take(send: Send, token: string, name?: string): Promise<NextJob> {
    const isRepeated = this.#uncertain.delete(token);
    try {
      return await this.#working(token, send<NextJob>('moveToActive', this.#worker(token, name), isRepeated));
    } catch (error) {
      if ((error as { readonly outcome?: string }).outcome !== 'none') this.#uncertain.add(token);
      throw error;
    }
  }

  takeEarly(send: Send): boolean {
    const token = this.#token;
    if (this.#early !== undefined || this.#connection.running.has(token)) return false;
    const early = { token, next: this.#take(send, token).catch(() => null) };
    this.#early = early;
    void this.#hasTakenEarly().then((hasTaken) => {
      if (hasTaken) this.#calls.endWait();
      // The queue is paused or limited, or another worker was faster.
      else if (this.#early === early) this.#early = undefined;
    });
    return true;
  }

  /** Returns whether this worker has taken a job while it waited, or might have. */
  async #hasTakenEarly(): Promise<boolean> {
    if (this.#early === undefined) return false;
    const { token, next } = this.#early;
    const taken = await next;
    return taken === null ? this.#uncertain.has(token) : taken[0] !== null;
  }

  /** Resolves when there might be a job. Has no time limit. */
  async waitForJob(): Promise<null> {
    const { idle } = this.#connection;
    this.#token = tokenAfter(this.#token);
    if (this.#token !== '') idle.add(this);
    try {
      await this.#untilReady();
    } catch (error) {
      if (!(await this.#hasTakenEarly())) throw error;
    } finally {
      idle.delete(this);
    }
    return null;
  }

  async #untilReady(): Promise<void> {
    /** When the next delayed job is due, as far as this worker knows. */
    let dueAt: number | null = null;
    while (this.#early === undefined) {
      if (this.#connection.isEnding) await this.#calls.pause();
      const ms: number = dueAt === null ? Number.POSITIVE_INFINITY : dueAt - Date.now();
      if (ms <= 0) return;
      const news: number | null = await this.#calls.wait<number>(ms, 'ready', dueAt);
      if (news === 0) return;
      dueAt = news ?? dueAt;
    }
  }

  async moveToCompleted(job: MinimalJob, value: unknown, remove: Removal, token: string, fetchNext: boolean) {
    const result = JSON.stringify(value) ?? 'null';
    const finished = this.#finish(job, 'completed', result, remove, token, fetchNext);
    return finished.catch((error) => Promise.reject(resultRefused(error, result)));
  }

  moveToFailed(
    job: MinimalJob,
    reason: string,
    remove: Removal,
    token: string,
    fetchNext: boolean,
    fields?: Record<string, unknown>,
  ) {
    return this.#finish(job, 'failed', shortened(reason), remove, token, fetchNext, shortFailure(fields));
  }

  async #finish(
    { id, opts }: MinimalJob,
    target: Finished,
    value: string,
    remove: Removal,
    token: string,
    fetchNext: boolean,
    fields?: Record<string, unknown>,
  ): Promise<{ result: NextJob | []; finishedOn: number }> {
    const { removeOnComplete, removeOnFail, metrics } = this.#settings;
    const options = {
      token,
      keep: keepOf(remove ?? (target === 'completed' ? removeOnComplete : removeOnFail)),
      attempts: opts.attempts ?? 0,
      metricsMax: metrics?.maxDataPoints ?? 0,
      fields,
      next: this.#next(token, fetchNext),
    };
    const finishedOn = Date.now();
    const refused = { command: 'moveToFinished', jobId: id, state: 'active' };
    const finished = this.#calls.must<NextJob | 0>(refused, 'finish', id, target, value, options);
    const result = await this.#working(token, finished);
    return { result: result === 0 ? [] : result, finishedOn };
  }

  async moveToDelayed(id: string, from: number, delay: number, token = '0', options: MoveToDelayedOpts = {}) {
    const { skipAttempt, fieldsToUpdate, fetchNext } = options;
    const given = { token, skipAttempt, fields: shortFailure(fieldsToUpdate), next: this.#next(token, fetchNext) };
    const refused = { command: 'moveToDelayed', jobId: id, state: 'active' };
    const moved = this.#calls.must<NextJob | 0>(refused, 'moveToDelayed', id, from, delay, given);
    const result = await this.#working(token, moved);
    return result === 0 ? [] : result;
  }

  async moveToWaitingChildren(id: string, token: string, { child }: MoveToWaitingChildrenOpts = {}): Promise<boolean> {
    const refused = { command: 'moveToWaitingChildren', jobId: id, state: 'active' };
    const key = child && `${child.queue}:${child.id}`;
    const hasMoved = (await this.#calls.must<number>(refused, 'moveToWaitingChildren', id, token, key)) === 0;
    if (hasMoved) this.#connection.running.delete(token);
    return hasMoved;
  }

  moveJobFromActiveToWait(id: string, token = '0'): Promise<number> {
    const refused = { command: 'moveJobFromActiveToWait', jobId: id, state: 'active' };
    return this.#working(token, this.#calls.must(refused, 'moveJobFromActiveToWait', id, token));
  }

  async retryJob(id: string, lifo: boolean, token = '0', { fieldsToUpdate }: RetryJobOpts = {}): Promise<void> {
    const refused = { command: 'retryJob', jobId: id, state: 'active' };
    await this.#working(
      token,
      this.#calls.must(refused, 'retryJob', id, lifo ?? false, token, shortFailure(fieldsToUpdate)),
    );
  }

  async retryFinishedJob({ id, opts }: MinimalJob, state: Finished, options: RetryOptions = {}): Promise<void> {
    const { resetAttemptsMade = false, resetAttemptsStarted = false } = options;
    const given = [id, state, opts.lifo ?? false, resetAttemptsMade, resetAttemptsStarted];
    await this.#calls.must({ command: 'reprocessJob', jobId: id, state }, 'retryFinishedJob', ...given);
  }

  retryFinishedJobs(state: Finished = 'failed', count = 1000, timestamp = Date.now()): Promise<number> {
    return this.#calls.do('retryFinishedJobs', state, count, timestamp);
  }

  promoteJobs(count = 1000): Promise<number> {
    return this.#calls.do('promoteJobs', count);
  }

  async promote(id: string): Promise<void> {
    await this.#calls.must({ command: 'promote', jobId: id, state: 'delayed' }, 'promote', id);
  }

  async changeDelay(id: string, delay: number): Promise<void> {
    await this.#calls.must({ command: 'changeDelay', jobId: id, state: 'delayed' }, 'changeDelay', id, delay);
  }

  async changePriority(id: string, priority = 0, lifo = false): Promise<void> {
    await this.#calls.must({ command: 'changePriority', jobId: id }, 'changePriority', id, priority, lifo);
  }

  async moveStalledJobsToWait(): Promise<string[]> {
    if (!(await this.#timedCalls.ask('hasStalled'))) return [];
    const stalled: string[] = [];
    do
      stalled.push(
        ...(await this.#timedCalls.do<string[]>('moveStalledJobsToWait', this.#settings.maxStalledCount ?? 1)),
      );
    while (stalled.length > 0 && stalled.length % PORTION === 0);
    return stalled;
  }

  async extendLock(id: string, token: string, duration: number): Promise<number> {
    return (await this.extendLocks([id], [token], duration)).length === 0 ? 1 : 0;
  }

  extendLocks(ids: string[], tokens: string[], duration: number): Promise<string[]> {
    return this.#timedCalls.do('extendLocks', ids, tokens, duration);
  }

  // A job

  async updateData({ id }: MinimalJob, data: unknown): Promise<void> {
    await this.#calls.must({ command: 'updateData', jobId: id }, 'updateData', id, JSON.stringify(data));
  }

  async updateProgress(id: string, progress: JobProgress): Promise<void> {
    await this.#calls.must({ command: 'updateProgress', jobId: id }, 'updateProgress', id, JSON.stringify(progress));
  }

  addLog(id: string, row: string, keepLogs?: number): Promise<number> {
    return this.#calls.must({ command: 'addLog', jobId: id }, 'addLog', id, row, keepLogs);
  }

  async clearLogs(id: string, keepLogs?: number): Promise<void> {
    await this.#calls.do('clearLogs', id, keepLogs);
  }

  async getJobLogs(id: string, start: number, end: number, asc: boolean): Promise<{ logs: string[]; count: number }> {
    const ask = (from: number, to: number) => this.#calls.ask<Part<string>>('logs', id, from, to, asc);
    const first = await ask(start, end);
    return { logs: await whole(first, start, end, ask), count: first.total };
  }

  async getJobData(id: string): Promise<JobJson | undefined> {
    return (await this.#calls.ask<JobJson | null>('job', id)) ?? undefined;
  }

  async getState(id: string): Promise<JobState | 'unknown'> {
    const state = await this.#calls.ask<JobState | 'wait' | 'unknown'>('state', id);
    return state === 'wait' ? 'waiting' : state;
  }

  async isJobInState(state: string, id: string): Promise<boolean> {
    return (await this.#calls.ask('state', id)) === stateOf(state);
  }

  async isFinished(id: string, returnValue = false): Promise<number | [number, string]> {
    const answer = await this.#calls.ask<[number, string]>('isFinished', id);
    return returnValue ? answer : answer[0];
  }

  remove(id: string, removeChildren: boolean): Promise<number> {
    return this.#calls.must({ command: 'removeJob', jobId: id }, 'remove', id, removeChildren);
  }

  // Flows

  async removeUnprocessedChildren(id: string): Promise<void> {
    while (await this.#calls.do<number>('removeUnprocessedChildren', id));
  }

  async removeChildDependency(id: string, parentKey: string): Promise<boolean> {
    const refused = { command: 'removeChildDependency', jobId: id, parentKey };
    return (await this.#calls.must<number>(refused, 'removeChildDependency', id, parentKey)) === 0;
  }

  getDependencyCounts(id: string, types: string[]): Promise<number[]> {
    return this.#calls.ask('childCounts', id, types);
  }

  async #children(id: string, kind: ChildKind, start = 0, end = -1): Promise<Children> {
    const ask = (from: number, to: number) => this.#calls.ask<Part<Children[number]>>('children', id, kind, from, to);
    return whole(await ask(start, end), start, end, ask);
  }

  async getDependencies(id: string, options: DependenciesOpts = {}): Promise<Dependencies> {
    const kinds = Object.keys(SHOWN) as ChildKind[];
    const paged = kinds.filter((kind) => options[kind]);
    const pages = await Promise.all(
      (paged.length > 0 ? paged : kinds).map(async (kind) => {
        const { cursor = 0, count = CHILDREN_PAGE } = options[kind] ?? {};
        if (paged.length === 0) return { [kind]: SHOWN[kind](await this.#children(id, kind)) };
        const end = cursor + count;
        const children = await this.#children(id, kind, cursor, end);
        const next = kind === 'failed' || children.length > count ? end : 0;
        return {
          [kind]: SHOWN[kind](children.slice(0, count)),
          [`next${kind.charAt(0).toUpperCase()}${kind.slice(1)}Cursor`]: next,
        };
      }),
    );
    return Object.assign({}, ...pages);
  }

  async getProcessedChildrenValues(id: string): Promise<Record<string, string>> {
    return Object.fromEntries(await this.#children(id, 'processed'));
  }

  async getIgnoredChildrenFailures(id: string): Promise<Record<string, string>> {
    return Object.fromEntries(await this.#children(id, 'ignored'));
  }

  /** `key` identifies the children of a job, of which `dependencies` are the unprocessed ones. */
  async paginate(key: string, { start, end, fetchJobs }: Parameters<IQueueBackend['paginate']>[1]) {
    const [, id = '', set] = /^(.*):(\w+)$/s.exec(key.slice(this.qualifiedName.length + 1)) ?? [];
    const kind = set === 'processed' ? 'processed' : 'unprocessed';
    const [total = 0] = await this.getDependencyCounts(id, [kind]);
    const children = await this.#children(id, kind, start, end);
    const jobs = fetchJobs ? await this.#jobsOf(keysOf(children)) : [];
    const items = children.map(([child, value]) =>
      kind === 'processed' ? { id: child, ...read(value) } : { id: child },
    );
    return { cursor: '0', items, total, jobs };
  }

  async #jobsOf(keys: readonly string[]): Promise<JobJson[]> {
    const ask = (from: number) => this.#calls.ask<Part<JobJson | null>>('jobsOf', keys.slice(from));
    return (await whole(await ask(0), 0, -1, ask)).filter((job) => job !== null);
  }

  // The queue

  async pause(pause: boolean): Promise<void> {
    await this.#calls.do('pause', pause);
  }

  async drain(delayed: boolean): Promise<void> {
    let through: number | null = null;
    do through = await this.#calls.do<number | null>('drain', delayed, through);
    while (through !== null);
  }

  async cleanJobsByState(state: string, timestamp: number, limit = 0): Promise<string[]> {
    const cleaned: string[] = [];
    let position: unknown = null;
    do {
      const left = limit === 0 ? 0 : limit - cleaned.length;
      const some = await this.#calls.do<[string[], unknown]>('clean', stateOf(state), timestamp, left, position);
      cleaned.push(...some[0]);
      position = some[1];
    } while (position !== null && (limit === 0 || cleaned.length < limit));
    return cleaned;
  }

  async obliterate({ force, count }: { force: boolean; count: number }): Promise<number> {
    const left = await this.#calls.do<number>('obliterate', force, count);
    if (left === -1) throw new Error('Cannot obliterate non-paused queue');
    if (left === -2) throw new Error('Cannot obliterate queue with active jobs');
    return left;
  }

  /** There are none, because each job is in exactly one state. */
  async removeOrphanedJobs(): Promise<number> {
    return 0;
  }

  isMaxed(): Promise<boolean> {
    return this.#calls.ask('isMaxed');
  }

  getCounts(types: JobType[], delayedTimestamp?: number): Promise<number[]> {
    return this.#calls.ask('counts', types.map(stateOf), delayedTimestamp);
  }

  getCountsPerPriority(priorities: number[]): Promise<number[]> {
    return this.#calls.ask('countsPerPriority', priorities);
  }

  async getRanges(types: JobType[], start = 0, end = 1, asc = false): Promise<[string][]> {
    const parts = await this.#calls.ask<Part<string>[]>('range', types.map(stateOf), start, end, asc);
    const ranges = await Promise.all(
      parts.map((part, index) => {
        const ask = async (from: number, to: number) => {
          const state = stateOf(types[index] as JobType);
          return (await this.#calls.ask<[Part<string>]>('range', [state], from, to, asc))[0];
        };
        return whole(part, start, end, ask);
      }),
    );
    // In Redis these are lists, which BullMQ reads in reverse.
    const isList = (type?: JobType): boolean => ['wait', 'waiting', 'paused', 'active'].includes(type as string);
    return ranges.map((ids, index) => (asc && isList(types[index]) ? ids.reverse() : ids)) as [string][];
  }

  getMetrics(type: Finished, start = 0, end = -1): Promise<[string[], string[], number]> {
    return this.#calls.ask('metrics', type, start, end);
  }

  setQueueMeta(values: Record<string, string | number>): Promise<number> {
    return this.#calls.do('setMeta', values);
  }

  getQueueMeta(): Promise<Record<string, string>> {
    return this.#calls.ask('meta');
  }

  async getQueueMetaField(field: string): Promise<string | null> {
    return (await this.getQueueMeta())[field] ?? null;
  }

  async getQueueMetaFields(fields: string[]): Promise<(string | null)[]> {
    const meta = await this.getQueueMeta();
    return fields.map((field) => meta[field] ?? null);
  }

  async hasQueueMetaField(field: string): Promise<boolean> {
    return Object.hasOwn(await this.getQueueMeta(), field);
  }

  removeQueueMetaFields(fields: string[]): Promise<number> {
    return this.#calls.do('removeMeta', fields);
  }

  async setRateLimit(expireTimeMs: number): Promise<void> {
    await this.#calls.do('setRateLimit', expireTimeMs);
  }

  removeRateLimitKey(): Promise<number> {
    return this.#calls.do('setRateLimit');
  }

  getRateLimitTtl(maxJobs?: number): Promise<number> {
    return this.#calls.ask('rateLimitTtl', maxJobs);
  }

  /** Only older versions of BullMQ created such a key. */
  async removeDeprecatedPriorityKey(): Promise<number> {
    return 0;
  }

  getDeduplicationJobId(id: string): Promise<string | null> {
    return this.#calls.ask('deduplicationJob', id);
  }

  removeDeduplicationKey(id: string, jobId: string): Promise<number> {
    return this.#calls.do('removeDeduplication', id, jobId);
  }

  deleteDeduplicationKey(id: string): Promise<number> {
    return this.#calls.do('removeDeduplication', id);
  }

  // Job schedulers

  addJobScheduler(
    id: string,
    nextMillis: number,
    data: string,
    template: JobsOptions,
    rule: RepeatableOptions,
    opts: JobsOptions,
  ): Promise<[string, number]> {
    const given = [id, nextMillis, data, JSON.stringify(template), rule, JSON.stringify(opts)];
    return this.#calls.must({ command: 'addJobScheduler' }, 'addJobScheduler', ...given);
  }

  updateJobSchedulerNextMillis(
    id: string,
    nextMillis: number,
    _data: string,
    opts: JobsOptions,
    producerId?: string,
  ): Promise<string | null> {
    return this.#calls.do('updateJobScheduler', id, nextMillis, JSON.stringify(opts), producerId);
  }

  removeJobScheduler(id: string): Promise<number> {
    return this.#calls.do('removeJobScheduler', id);
  }

  async getJobScheduler(id: string): Promise<[string[] | null, string | null]> {
    const scheduler = await this.#calls.ask<Scheduler | null>('scheduler', id);
    return scheduler === null ? [null, null] : [Object.entries(scheduler.fields).flat(), String(scheduler.nextMillis)];
  }

  async isJobScheduler(id: string): Promise<boolean> {
    return (await this.#calls.ask('scheduler', id)) !== null;
  }

  async getJobSchedulerData(id: string): Promise<Record<string, string>> {
    return (await this.#calls.ask<Scheduler | null>('scheduler', id))?.fields ?? {};
  }

  async getJobSchedulersRange(start: number, end: number, asc: boolean): Promise<string[]> {
    return (await this.#calls.ask<[string, number][]>('schedulers', start, end, asc)).flat().map(String);
  }

  getJobSchedulersCount(): Promise<number> {
    return this.#calls.ask('schedulerCount');
  }

  // Events

  publishEvent(fields: Record<string, string | number>): Promise<string> {
    return this.#calls.do('publishEvent', fields);
  }

  trimEvents(maxLength: number): Promise<number> {
    return this.#calls.do('trimEvents', maxLength);
  }

  /**
   * Resolves when there are events after `id`. Has no time limit. `$` is the end of the stream when this backend was
   * created.
   */
  async readEvents(id: string): Promise<[string, [string, string[]][]][]> {
    await this.waitUntilReady();
    const after = id === '$' ? await this.#ready : id;
    for (;;) {
      const events = await this.#calls.wait<[string, string[]][]>(Number.POSITIVE_INFINITY, 'events', after);
      if (events !== null) return [[this.keys['events'] as string, events]];
    }
  }
}

/**
 * Returns the rows from `start` to `end`, given the first part of them. Negative numbers count from the end, as in
 * Redis.
 */
async function whole<Row>(
  { total, rows }: Part<Row>,
  start: number,
  end: number,
  ask: (start: number, end: number) => Promise<Part<Row>>,
): Promise<Row[]> {
  const all = [...rows];
  const from = Math.max(start < 0 ? total + start : start, 0);
  const to = Math.min(end < 0 ? total + end : end, total - 1);
  for (let some = rows; some.length > 0 && from + all.length <= to; ) {
    ({ rows: some } = await ask(from + all.length, to));
    for (const row of some) all.push(row);
  }
  return all;
}

/** Converts the children of each kind to the form that BullMQ expects. */
const SHOWN = {
  processed: (children: Children) => Object.fromEntries(children.map(([key, value]) => [key, JSON.parse(value)])),
  unprocessed: keysOf,
  ignored: (children: Children) => Object.fromEntries(children),
  failed: keysOf,
};

function keysOf(children: Children): string[] {
  return children.map(([key]) => key);
}

function read(json: string): { v: unknown } | { err: string } {
  try {
    return { v: JSON.parse(json) };
  } catch (error) {
    return { err: (error as Error).message };
  }
}

/** Throws an error that says whether the jobs were added. */
function explain(error: unknown, all: number, added = 0): never {
  if (!(error instanceof PaxmeshError)) throw error;
  const { code, message, outcome, status, retryable, facts, cause } = error;
  const jobs = all === 1 ? 'the job' : `${all - added} of ${all} jobs`;
  const none = `${jobs} ${all === 1 ? 'was' : 'were'} not added`;
  const what =
    outcome === 'none' ? none : `${jobs} might have been added; a jobId prevents duplicates while the job exists`;
  const details = { outcome, retryable, facts, cause, ...(status === null ? {} : { status }) };
  throw new PaxmeshError(code, `${what}: ${message}`, details);
}

/** Returns the token with which BullMQ will ask for the next job. Empty if it doesn't number the tokens. */
function tokenAfter(token: string): string {
  const [, worker, number] = /^(.+:)(\d+)$/.exec(token) ?? [];
  return worker === undefined ? '' : `${worker}${Number(number) + 1}`;
}

function keepOf(remove: Removal): KeepJobs {
  if (typeof remove === 'object') return remove;
  return { count: typeof remove === 'number' ? remove : remove ? 0 : -1 };
}

function stateOf(type: string): string {
  return type === 'waiting' ? 'wait' : type;
}
