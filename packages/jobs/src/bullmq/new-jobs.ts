// Packs jobs into a command. Jobs with the same options share one copy.
import { PaxmeshError } from '@paxmesh/client';
import type { JobJson, ParentKeyOpts } from 'bullmq';

export interface NewJob {
  readonly job: JobJson;
  readonly jobId: string | undefined;
  readonly parentKeyOpts?: ParentKeyOpts | undefined;
  /** Only in a flow, whose jobs can belong to several queues. */
  readonly queue?: string;
}

/** Size limit for the data and options of the jobs in one command, because the node limits both. */
const CHARACTERS_MAX = 1_000_000;
/** So few that even a slow server can add them in the time that a command has. */
const JOBS_MAX = 20;

/** Returns the texts of all options, and a list for each job. */
export function packed(jobs: readonly NewJob[]): [string[], unknown[][]] {
  const indexes = new Map<string, number>();
  const rows = jobs.map(({ job, jobId, parentKeyOpts, queue }) => {
    const { name, data, opts, timestamp, parent, parentKey, repeatJobKey } = job;
    const text = JSON.stringify(opts);
    const index = indexes.get(text) ?? indexes.size;
    indexes.set(text, index);
    const waitsForChildren = parentKeyOpts?.addToWaitingChildren || undefined;
    const row = [jobId || null, name, data, index, timestamp, { parent, parentKey, repeatJobKey, waitsForChildren }];
    return queue === undefined ? row : [queue, ...row];
  });
  return [[...indexes.keys()], rows];
}

export function* partsOf(jobs: readonly NewJob[]): Generator<NewJob[]> {
  let part: NewJob[] = [];
  let characters = 0;
  for (const each of jobs) {
    const { data, opts } = each.job;
    const added = data.length + JSON.stringify(opts).length;
    if (part.length > 0 && (characters + added > CHARACTERS_MAX || part.length === JOBS_MAX)) {
      yield part;
      part = [];
      characters = 0;
    }
    part.push(each);
    characters += added;
  }
  if (part.length > 0) yield part;
}

/** Returns an error that says how many of `count` jobs were not added, or might have been. */
export function notAdded(error: unknown, count: number, addedCount = 0): unknown {
  if (!(error instanceof PaxmeshError)) return error;
  const { code, message, outcome, status, retryable, details, cause } = error;
  const jobs = count === 1 ? 'the job' : `${count - addedCount} of ${count} jobs`;
  const none = `${jobs} ${count === 1 ? 'was' : 'were'} not added`;
  const what =
    outcome === 'none' ? none : `${jobs} might have been added; a jobId prevents duplicates while the job exists`;
  const options = { outcome, retryable, details, cause, ...(status === null ? {} : { status }) };
  return new PaxmeshError(code, `${what}: ${message}`, options);
}
