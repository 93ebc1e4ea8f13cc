// BullMQ and its storage, as far as they are used here. They belong to the app.
// Not `createRequire` itself, which the usual banner of bundles for Node.js declares.
import nodeModule from 'node:module';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { IS_BUNDLED } from 'paxmesh/feature';
import type { Json } from '../state/rows.js';

/** A job while its work runs. */
export interface BullJob {
  readonly id?: string | undefined;
  readonly name: string;
  /** PREFIX:QUEUE */
  readonly queueQualifiedName: string;
  readonly timestamp: number;
  readonly data: unknown;
  readonly attemptsMade: number;
  /** The id of its scheduler. */
  readonly repeatJobKey?: string | undefined;
  readonly opts: { readonly attempts?: number };
  /** Gives it back to the queue. */
  moveToWait(token: string): Promise<unknown>;
}

export type Processor = (job: BullJob, token: string, signal: AbortSignal) => unknown;

export interface Worker {
  /** That of its jobs. */
  readonly name: string;
  on(event: 'failed', listener: (job: BullJob | undefined, error: Error) => void): unknown;
  on(event: 'error', listener: (error: Error) => void): unknown;
  on(event: 'active', listener: () => void): unknown;
  on(event: 'lockRenewalFailed', listener: (ids: readonly string[]) => void): unknown;
  /** Fires the signal of a job. */
  cancelJob(id: string, reason: string): unknown;
  cancelAllJobs(reason: string): void;
  close(): Promise<void>;
}

interface FinishedJob {
  readonly timestamp: number;
  readonly returnvalue: unknown;
  remove(): Promise<void>;
}

export interface Queue {
  on(event: 'error', listener: (error: Error) => void): unknown;
  addBulk(jobs: readonly { readonly name: string; readonly data: Json; readonly opts: object }[]): Promise<unknown>;
  getJobScheduler(id: string): Promise<KnownSchedule | undefined>;
  upsertJobScheduler(id: string, schedule: Schedule, job: object): Promise<unknown>;
  removeJobScheduler(id: string): Promise<unknown>;
  getCompleted(from: number, to: number): Promise<readonly FinishedJob[]>;
  getWorkers(): Promise<readonly { readonly rawname?: string }[]>;
  close(): Promise<void>;
}

export interface Schedule {
  /** For cron. */
  readonly pattern: string;
  readonly tz: string;
}

interface KnownSchedule extends Partial<Schedule> {
  /** When its next job is due. */
  readonly next: number;
  readonly template?: { readonly opts?: object };
}

interface Bull {
  readonly Queue: new (name: string, options: object) => Queue;
  readonly Worker: new (name: string, work: Processor, options: object) => Worker;
  /** Returns the next time. Throws if BullMQ does not understand the schedule. */
  readonly nextTime: (now: number, schedule: Schedule) => unknown;
}

const PACKAGES = ['bullmq', '@paxmesh/jobs'] as const;

let loading: Promise<Bull> | undefined;

/** Only an app with jobs needs the packages, and the time that loading them takes. */
export function loadBull(): Promise<Bull> {
  loading ??= load();
  return loading;
}

async function load(): Promise<Bull> {
  let packages: readonly unknown[];
  try {
    // Tools that make bundles and images only find packages that are named like this.
    packages = [await import('bullmq'), await import('@paxmesh/jobs')];
  } catch {
    packages = await Promise.all(PACKAGES.map((name) => import(locate(name))));
  }
  const [{ withBackend, defaultRepeatStrategy }, { createPaxmeshBackend }] = packages as [
    { withBackend(factory: unknown): Bull; readonly defaultRepeatStrategy: Bull['nextTime'] },
    { readonly createPaxmeshBackend: unknown },
  ];
  const { Queue, Worker } = withBackend(createPaxmeshBackend);
  return { Queue, Worker, nextTime: defaultRepeatStrategy };
}

/** Throws if a package is missing, or BullMQ does not understand the schedule. A bundle only notices when it has loaded them. */
export function checkBull(job: string, schedule: Schedule | null): void {
  if (IS_BUNDLED) return;
  const [bullmq] = PACKAGES.map(locate) as [string, string];
  if (schedule === null) return;
  const { pattern, tz } = schedule;
  const { CronExpressionParser } = nodeModule.createRequire(bullmq)('cron-parser');
  try {
    CronExpressionParser.parse(pattern, { tz }).next();
  } catch (error) {
    const given = `cron '${pattern}' and tz '${tz}'`;
    throw new TypeError(`the job ${job} has no schedule that BullMQ understands, but ${given}`, { cause: error });
  }
}

/** Some package managers only let the app itself import its packages. */
function locate(name: string): string {
  try {
    return import.meta.resolve(name);
  } catch {
    try {
      return pathToFileURL(nodeModule.createRequire(join(process.cwd(), 'app.js')).resolve(name)).href;
    } catch (error) {
      throw new Error(`jobs need the packages ${PACKAGES.join(' and ')}: npm install ${PACKAGES.join(' ')}`, {
        cause: error,
      });
    }
  }
}
