// The interface that BullMQ calls. Each method sends one command or one query to the machine `job`. Waiting adds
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
import { DONE, NO_LOCK, ObliterateRefusal, type Part, PORTION, UNFINISHED } from '../state/codes.js';
import { Calls } from './calls.js';
import { Children, type Dependencies, type PageOptions } from './children.js';
import { connect, type PaxmeshConnection, type QueuesClient } from './connection.js';
import { JobTaker, type NextJob } from './job-taker.js';
import { resultRefused, shortened, shortFailure } from './long-texts.js';
import { notAdded, packed, partsOf } from './new-jobs.js';
import { errorOf } from './refusal.js';
import { allRows, type Range } from './rows.js';

export const createPaxmeshBackend: BackendFactory<PaxmeshBackend, PaxmeshConnection> = (name, opts, options) =>
  new PaxmeshBackend(name, opts, connect(opts.connection), options?.withBlockingConnection ? 'worker' : 'queue');

type Settings = QueueBaseOptions<PaxmeshConnection> & Partial<Omit<WorkerOptions, 'connection'>>;
/** A `sibling` is created by `forQueue`, and closed with the backend that created it. */
type Role = 'queue' | 'worker' | 'sibling';
type Removal = boolean | number | KeepJobs | undefined;
type Finished = 'completed' | 'failed';
type Cleaned = readonly [ids: readonly string[], position: unknown];
type Scheduler = { readonly fields: Record<string, string>; readonly nextMillis: number };

/** How a worker ends its job. */
interface Ending {
  readonly target: Finished;
  /** The result as JSON, or the reason why the job failed. */
  readonly value: string;
  readonly remove: Removal;
  readonly token: string;
  readonly fetchNext: boolean;
  readonly fields?: Readonly<Record<string, unknown>>;
}

/** In Redis these are lists, which BullMQ reads in reverse. */
const LISTS: readonly string[] = ['wait', 'waiting', 'paused', 'active'];
const KEEP_ALL = -1;
const KEYS = [
  ...['', 'active', 'wait', 'waiting-children', 'paused', 'id', 'delayed', 'prioritized', 'stalled-check', 'completed'],
  ...['failed', 'stalled', 'repeat', 'limiter', 'meta', 'events', 'pc', 'marker', 'de'],
];

export class PaxmeshBackend extends EventEmitter implements IQueueBackend {
  readonly minimumBlockTimeout = 0.001;
  readonly qualifiedName: string;
  readonly keys: KeysMap;
  closing: Promise<void> | undefined;
  readonly #name: string;
  readonly #settings: Settings;
  readonly #connection: QueuesClient;
  readonly #role: Role;
  readonly #calls: Calls;
  /** Fails after the usual timeout, for calls that a worker repeats itself. */
  readonly #timedCalls: Calls;
  readonly #taker: JobTaker;
  readonly #children: Children;
  /** Resolves even if the start failed. */
  #begun: Promise<void> | undefined;
  /** Resolves with the id of the last event at the start. */
  #ready: Promise<string> | undefined;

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
    this.#taker = new JobTaker({ qualifiedName: this.qualifiedName, settings, connection, calls: this.#calls });
    this.#children = new Children(this.#calls);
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
    await this.#taker.close();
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
    const errors: unknown[] = [];
    // They are answered in this order.
    for (const added of parts) {
      try {
        ids.push(...(await added));
      } catch (error) {
        errors.push(error);
      }
    }
    if (errors.length > 0) {
      const uncertain = errors.find((error) => !(error instanceof PaxmeshError && error.outcome === 'none'));
      throw notAdded(uncertain ?? errors[0], entries.length, ids.length);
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
    const ids = await added.catch((error) => Promise.reject(notAdded(error, jobs.length)));
    return ids.map((id) => [null, id]);
  }

  /** Lets idle workers of this process take the jobs that were just added. */
  #wakeIdle(count: number): void {
    const { idle, isEnding } = this.#connection;
    const send = this.#calls.do.bind(this.#calls);
    let left = count;
    for (const worker of idle) {
      if (left === 0 || isEnding) return;
      if (worker.qualifiedName === this.qualifiedName && worker.takeEarly(send)) left -= 1;
    }
  }

  // Working

  async moveToActive(token: string, name?: string): Promise<NextJob> {
    // A worker must be listed before it gets a job.
    await this.#begun;
    return this.#taker.take(token, name);
  }

  async waitForJob(): Promise<null> {
    await this.#taker.waitForJob();
    return null;
  }

  async moveToCompleted(job: MinimalJob, result: unknown, remove: Removal, token: string, fetchNext: boolean) {
    const value = JSON.stringify(result) ?? 'null';
    const finished = this.#finish(job, { target: 'completed', value, remove, token, fetchNext });
    return finished.catch((error) => Promise.reject(resultRefused(error, value)));
  }

  moveToFailed(
    job: MinimalJob,
    reason: string,
    remove: Removal,
    token: string,
    fetchNext: boolean,
    failure?: Record<string, unknown>,
  ) {
    const fields = shortFailure(failure);
    return this.#finish(job, { target: 'failed', value: shortened(reason), remove, token, fetchNext, fields });
  }

  async #finish({ id, opts }: MinimalJob, ending: Ending): Promise<{ result: NextJob | []; finishedOn: number }> {
    const { target, value, remove, token, fetchNext, fields } = ending;
    const { removeOnComplete, removeOnFail, metrics } = this.#settings;
    const options = {
      token,
      keep: keepOf(remove ?? (target === 'completed' ? removeOnComplete : removeOnFail)),
      attempts: opts.attempts ?? 0,
      metricsMax: metrics?.maxDataPoints ?? 0,
      fields,
      next: fetchNext ? this.#taker.nextWith(token) : undefined,
    };
    const finishedOn = Date.now();
    const refused = { command: 'moveToFinished', jobId: id, state: 'active' };
    const finished = this.#calls.must<NextJob | typeof DONE>(refused, 'finish', id, target, value, options);
    const result = await this.#taker.track(token, finished);
    return { result: result === DONE ? [] : result, finishedOn };
  }

  async moveToDelayed(id: string, from: number, delay: number, token = NO_LOCK, options: MoveToDelayedOpts = {}) {
    const { skipAttempt, fieldsToUpdate, fetchNext } = options;
    const next = fetchNext ? this.#taker.nextWith(token) : undefined;
    const given = { token, skipAttempt, fields: shortFailure(fieldsToUpdate), next };
    const refused = { command: 'moveToDelayed', jobId: id, state: 'active' };
    const moved = this.#calls.must<NextJob | typeof DONE>(refused, 'moveToDelayed', id, from, delay, given);
    const result = await this.#taker.track(token, moved);
    return result === DONE ? [] : result;
  }

  async moveToWaitingChildren(id: string, token: string, { child }: MoveToWaitingChildrenOpts = {}): Promise<boolean> {
    const refused = { command: 'moveToWaitingChildren', jobId: id, state: 'active' };
    const key = child && `${child.queue}:${child.id}`;
    const hasMoved = (await this.#calls.must<number>(refused, 'moveToWaitingChildren', id, token, key)) === DONE;
    if (hasMoved) this.#connection.running.delete(token);
    return hasMoved;
  }

  moveJobFromActiveToWait(id: string, token = NO_LOCK): Promise<number> {
    return this.#taker.giveBack(id, token);
  }

  async retryJob(id: string, lifo: boolean, token = NO_LOCK, { fieldsToUpdate }: RetryJobOpts = {}): Promise<void> {
    const refused = { command: 'retryJob', jobId: id, state: 'active' };
    const fields = shortFailure(fieldsToUpdate);
    await this.#taker.track(token, this.#calls.must<number>(refused, 'retryJob', id, lifo, token, fields));
  }

  async retryFinishedJob({ id, opts }: MinimalJob, state: Finished, options: RetryOptions = {}): Promise<void> {
    const { resetAttemptsMade = false, resetAttemptsStarted = false } = options;
    const given = [id, state, opts.lifo ?? false, resetAttemptsMade, resetAttemptsStarted];
    await this.#calls.must({ command: 'reprocessJob', jobId: id, state }, 'retryFinishedJob', ...given);
  }

  retryFinishedJobs(state: Finished = 'failed', count = PORTION, timestamp = Date.now()): Promise<number> {
    return this.#calls.do('retryFinishedJobs', state, count, timestamp);
  }

  promoteJobs(count = PORTION): Promise<number> {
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
    for (;;) {
      const some = await this.#timedCalls.do<string[]>('moveStalledJobsToWait', this.#settings.maxStalledCount ?? 1);
      stalled.push(...some);
      if (some.length < PORTION) return stalled;
    }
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
    const ask = (range: Range) => this.#calls.ask<Part<string>>('logs', id, range.start, range.end, asc);
    const first = await ask({ start, end });
    return { logs: await allRows(first, { start, end }, ask), count: first.total };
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
    while ((await this.#calls.do('removeUnprocessedChildren', id)) === UNFINISHED);
  }

  async removeChildDependency(id: string, parentKey: string): Promise<boolean> {
    const refused = { command: 'removeChildDependency', jobId: id, parentKey };
    return (await this.#calls.must<number>(refused, 'removeChildDependency', id, parentKey)) === DONE;
  }

  getDependencyCounts(id: string, types: string[]): Promise<number[]> {
    return this.#children.count(id, types);
  }

  getDependencies(id: string, options: DependenciesOpts = {}): Promise<Dependencies> {
    return this.#children.dependencies(id, options);
  }

  async getProcessedChildrenValues(id: string): Promise<Record<string, string>> {
    return Object.fromEntries(await this.#children.list(id, 'processed'));
  }

  async getIgnoredChildrenFailures(id: string): Promise<Record<string, string>> {
    return Object.fromEntries(await this.#children.list(id, 'ignored'));
  }

  /** `key` identifies the children of a job, of which `dependencies` are the unprocessed ones. */
  paginate(key: string, options: PageOptions) {
    const [, id = '', set] = /^(.*):(\w+)$/s.exec(key.slice(this.qualifiedName.length + 1)) ?? [];
    return this.#children.page(id, set === 'processed' ? 'processed' : 'unprocessed', options);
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
      const [ids, next]: Cleaned = await this.#calls.do<Cleaned>('clean', stateOf(state), timestamp, left, position);
      cleaned.push(...ids);
      position = next;
    } while (position !== null && (limit === 0 || cleaned.length < limit));
    return cleaned;
  }

  async obliterate({ force, count }: { force: boolean; count: number }): Promise<number> {
    const result = await this.#calls.do<number>('obliterate', force, count);
    if (result === ObliterateRefusal.NotPaused) throw new Error('Cannot obliterate non-paused queue');
    if (result === ObliterateRefusal.HasActiveJobs) throw new Error('Cannot obliterate queue with active jobs');
    return result;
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
    const ranges = types.map(async (type, index) => {
      const ask = async (rest: Range) => {
        const [part] = await this.#calls.ask<[Part<string>]>('range', [stateOf(type)], rest.start, rest.end, asc);
        return part;
      };
      const ids = await allRows(parts[index] as Part<string>, { start, end }, ask);
      // BullMQ's type has one id for each state, but it expects all of them.
      return (asc && LISTS.includes(type) ? ids.reverse() : ids) as [string];
    });
    return Promise.all(ranges);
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
      if (events !== null) return [[this.toKey('events'), events]];
    }
  }
}

function keepOf(remove: Removal): KeepJobs {
  if (typeof remove === 'object') return remove;
  if (typeof remove === 'number') return { count: remove };
  return { count: remove ? 0 : KEEP_ALL };
}

function stateOf(type: string): string {
  return type === 'waiting' ? 'wait' : type;
}
