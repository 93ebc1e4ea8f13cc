// Jobs at certain times, by BullMQ's job schedulers: the worker that begins a job adds the next one.
import { setTimeout as pause } from 'node:timers/promises';
import type { BullJob, Queue, Schedule } from './bull.js';
import { type JobsOptions, optionsFor } from './job-options.js';

const SCHEDULER = 'cron';
/** The name of workers whose server defines the schedule, so that others know. */
export const CRON_WORKER = 'cron';
const RETRY_MS = 1000;
const CHECK_MS = 10_000;

/** Returns when to do all jobs of a name, or null if they have no schedule. */
export function scheduleOf({ cron, tz = 'UTC' }: JobsOptions): Schedule | null {
  return cron === undefined ? null : { pattern: cron, tz };
}

/** The result of a job that was due when no server defined its schedule. */
export const NOT_DONE = 'not done, because no server defined the schedule at this time';
/** Where to look for that among the finished jobs. */
const FINISHED_MAX = 100;

/**
 * Updates the schedule and its options to this version of the app. If other servers have ended the schedule, it is added again,
 * and a job that was due in the meantime runs now.
 */
export async function keepSchedule(
  queue: Queue,
  name: string,
  options: JobsOptions,
  isOver: () => boolean,
): Promise<void> {
  const schedule = scheduleOf(options) as Schedule;
  const { delay: _, ...opts } = optionsFor(name, { ...options, at: undefined, delay: undefined });
  const wanted = JSON.stringify({ ...schedule, opts });
  for (let wasSet = false; !isOver(); await pause(wasSet ? CHECK_MS : RETRY_MS, undefined, { ref: false })) {
    try {
      const known = await queue.getJobScheduler(SCHEDULER);
      if (known !== undefined) {
        const { pattern, tz, template, next } = known;
        wasSet ||= JSON.stringify({ pattern, tz, opts: template?.opts }) === wanted;
        // A job that is overdue comes first, and later versions can have changed the schedule.
        if (wasSet || next < Date.now()) continue;
      }
      if (known === undefined) await catchUp(queue, name, opts);
      await queue.upsertJobScheduler(SCHEDULER, schedule, { name, opts });
      wasSet = true;
    } catch {
      // The schedule was checked before, so the cluster does not answer.
    }
  }
}

/** Adds a job if one was not done. Several servers can do this at the same time. */
async function catchUp(queue: Queue, name: string, opts: object): Promise<void> {
  const missed = (await queue.getCompleted(0, FINISHED_MAX)).find(({ returnvalue }) => returnvalue === NOT_DONE);
  if (missed === undefined) return;
  await queue.addBulk([{ name, data: {}, opts: { ...opts, jobId: `late-${missed.timestamp}` } }]);
  await missed.remove();
}

/** Ends the schedule of a job if no server defines it any more. Returns whether it has. */
export async function endSchedule(queue: Queue, { repeatJobKey, opts }: BullJob): Promise<boolean> {
  if (repeatJobKey !== SCHEDULER) return false;
  const workers = await queue.getWorkers();
  if (workers.some(({ rawname }) => rawname?.endsWith(`:w:${CRON_WORKER}`))) return false;
  await queue.removeJobScheduler(SCHEDULER);
  // `catchUp` needs the job.
  Object.assign(opts, { removeOnComplete: false });
  return true;
}
