// Jobs in the JSON form that BullMQ reads. Only created on the node where a caller is waiting for it.
import { WrittenResult } from 'paxmesh/feature';
import { NO_WORK, type Parent } from './job.js';
import type { Job } from './queue.js';
import type { Next } from './working.js';

export class WrittenJob extends WrittenResult {
  readonly job: Job;

  constructor(job: Job) {
    super();
    this.job = job;
  }

  json(): string {
    const { id, name, data, opts, timestamp, delay, priority, origin } = this.job;
    const { attemptsMade, attemptsStarted, stalledCounter, progress, ...work } = this.job.work ?? NO_WORK;
    let text = `{"id":${JSON.stringify(id)},"name":${JSON.stringify(name)},"data":${JSON.stringify(data)},"opts":${opts}`;
    text += `,"timestamp":${timestamp},"delay":${delay},"priority":${priority},"progress":${progress}`;
    text += `,"attemptsMade":${attemptsMade},"attemptsStarted":${attemptsStarted},"stalledCounter":${stalledCounter}`;
    const { processedOn, processedBy, finishedOn, returnvalue, failedReason, stacktrace, deferredFailure } = work;
    if (processedOn !== null) text += `,"processedOn":${processedOn}`;
    if (finishedOn !== null) text += `,"finishedOn":${finishedOn}`;
    text += member('processedBy', processedBy) + member('returnvalue', returnvalue);
    text += member('failedReason', failedReason) + member('stacktrace', stacktrace);
    text += member('deferredFailure', deferredFailure);
    if (origin === null) return `${text}}`;
    const { parentKey, parent, repeatJobKey, deduplicationId } = origin;
    text += member('parentKey', parentKey) + member('repeatJobKey', repeatJobKey);
    text += member('deduplicationId', deduplicationId);
    if (parent !== null) text += `,"parent":${JSON.stringify(plain(parent))}`;
    return `${text}}`;
  }
}

/** The answer to a worker that takes a job. */
export class Taken extends WrittenResult {
  readonly next: Next;

  constructor(next: Next) {
    super();
    this.next = next;
  }

  json(): string {
    const { job, limitedMs, dueAt } = this.next;
    if (job === null) return `[null,"",${limitedMs},${dueAt}]`;
    return `[${new WrittenJob(job).json()},${JSON.stringify(job.id)},0,0]`;
  }
}

function member(name: string, value: string | null): string {
  return value === null ? '' : `,"${name}":${JSON.stringify(value)}`;
}

/** Omits the rules that are false. */
function plain(parent: Parent): Partial<Parent> {
  return Object.fromEntries(Object.entries(parent).filter(([, value]) => value !== false));
}
