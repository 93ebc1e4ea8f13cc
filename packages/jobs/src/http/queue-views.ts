// What the HTTP API shows of queues and their jobs: queries to the machine `job`.
import { isValue, type Millis } from 'paxmesh/feature';
import { isLocked, type State } from '../state/job.js';
import type { QueuesQuery } from '../state/jobs.js';
import { workOf } from '../state/moves.js';
import { optionsOf } from '../state/options.js';
import { keyOfQueue, nameOf } from '../state/plain-job.js';
import { afterJob, type Job } from '../state/queue.js';
import type { JobState, QueueList } from './schemas.js';

const LINES: Readonly<Record<JobState, readonly State[]>> = {
  active: ['active'],
  waiting: ['wait', 'prioritized', 'held'],
  delayed: ['delayed'],
  'waiting-children': ['waiting-children'],
  failed: ['failed'],
  completed: ['completed'],
};
const STATES = Object.keys(LINES) as readonly JobState[];
const PAGE_CHARACTERS_MAX = 4 * 1024 * 1024;

export const queueList: QueuesQuery<QueueList['items']> = (queues) => {
  const now = Date.now();
  const views = Array.from(queues, ({ key, lines, head, isPaused, bytes }) => {
    const oldest = lines.wait.first ?? lines.prioritized.first ?? lines.held.first;
    return {
      queue: nameOf(key),
      waiting: lines.wait.size + lines.prioritized.size + lines.held.size,
      delayed: lines.delayed.size,
      active: lines.active.size,
      failed: lines.failed.size,
      completed: lines.completed.size,
      waitingChildren: lines['waiting-children'].size,
      oldestWaitingMs: oldest === undefined ? null : Math.max(0, Math.floor(now - waitsSince(oldest))),
      paused: isPaused,
      bytes,
      attempts: { done: head.done, failed: head.failed, lost: head.lost },
    };
  });
  return views.sort((a, b) => (a.queue < b.queue ? -1 : 1));
};

/** Returns since when the job could be taken, or retried after its last attempt. */
function waitsSince(job: Job): number {
  return Math.max(job.timestamp + optionsOf(job.opts).delay, workOf(job).processedOn ?? 0);
}

/** Asks for one job, as a page. The answer is null if there is none. */
export function jobWithId(queue: string, id: string): QueuesQuery<string | null> {
  const key = keyOfQueue(queue);
  return (queues, timeMs) => {
    const job = queues.get(key)?.jobs.get(id);
    return job === undefined ? null : pageOf([jobJson(job, timeMs)], null);
  };
}

/**
 * Asks for a page of jobs. Its position consists of the line, score and sequence number of the last job before it. A score can be a
 * fraction, because BullMQ accepts such delays.
 */
export function jobPage(name: string, states = STATES, after = '0_-Infinity_0', limit = 100): QueuesQuery<string> {
  const [first, score, sequence] = after.split('_').map(Number) as [number, number, number];
  const [key, lines] = [keyOfQueue(name), states.flatMap((state) => LINES[state])];
  return (queues, timeMs) => {
    const queue = queues.get(key);
    const items: string[] = [];
    let characters = 0;
    let last: string | null = null;
    for (let line = first; queue !== undefined && line < lines.length; line++) {
      const sorted = queue.lines[lines[line] as State];
      for (const job of line === first ? sorted.from(afterJob(score, sequence)) : sorted) {
        characters += job.data.length;
        if (items.length === limit || (items.length > 0 && characters > PAGE_CHARACTERS_MAX))
          return pageOf(items, last);
        items.push(jobJson(job, timeMs));
        last = [line, job.score, job.place].join('_');
      }
    }
    return pageOf(items, null);
  };
}

function pageOf(items: readonly string[], next: string | null): string {
  return `{"items":[${items.join()}],"next":${JSON.stringify(next)}}`;
}

function jobJson(job: Job, timeMs: Millis): string {
  const { id, name, state, score, origin, opts } = job;
  const { attemptsStarted, processedBy, failedReason, finishedOn } = workOf(job);
  const { data, encoding } = dataOf(job);
  const members = {
    id,
    name,
    state: STATES.find((each) => LINES[each].includes(state)),
    encoding,
    orderingKey: origin?.orderingKey ?? null,
    attempt: attemptsStarted,
    attempts: Math.max(optionsOf(opts).attempts, 1),
    worker: state === 'active' && isLocked(job, timeMs) ? processedBy : null,
    reason: failedReason,
    // An invalid date becomes null. BullMQ accepts delays that no date can show.
    runAt: state === 'delayed' ? new Date(score) : null,
    failedAt: state === 'failed' && finishedOn !== null ? new Date(finishedOn) : null,
  };
  return `${JSON.stringify(members).slice(0, -1)},"data":${data}}`;
}

/** Returns the data as JSON on one line. BullMQ does not check its data, so invalid JSON is shown as text. */
function dataOf({ data, opts }: Job): { readonly data: string; readonly encoding: string } {
  const bytes = Buffer.from(data);
  if (!isValue(bytes, 0, bytes.length)) return { data: JSON.stringify(data), encoding: 'utf8' };
  // JSON strings contain no line feeds, so each of these is only white space.
  return { data: data.replaceAll('\n', ' '), encoding: data.startsWith('"') ? optionsOf(opts).encoding : 'json' };
}
