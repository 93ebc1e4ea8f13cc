// Jobs from callers in any language: a JSON object each, alone, on a line or in a transaction. Their data stays unchanged.
import { isUtf8 } from 'node:buffer';
import {
  BadCommand,
  CommandFields,
  type Draft,
  ENCODINGS,
  integer,
  keyText,
  matching,
  object,
  oneOf,
  or,
  TTL_MS_MAX,
} from 'paxmesh/feature';
import { add } from './adding.js';
import { queueKey } from './checks.js';
import type { Command } from './commands.js';
import type { Moment } from './moves.js';
import { ALONE, type NewJob } from './new-job.js';

export type PlainJob = Pick<NewJob, 'id' | 'name' | 'data' | 'opts'> & { readonly queueKey: string };

export interface AddedJob {
  readonly id: string;
  /** Absent if the job is new. */
  readonly existing?: true;
}

export const ATTEMPTS = 20;
export const ATTEMPTS_MAX = 1000;
export const BACKOFF_MS = 1000;
export const BACKOFF_MS_MAX = 3_600_000;
/** How long the ids of finished jobs are remembered, and how long failed jobs are kept. In seconds. */
const DONE_KEPT_S = 10 * 60;
const FAILED_KEPT_S = 30 * 24 * 3600;
/** Adding these takes about 50 ms. */
const LINES_MAX = 2000;

export const PLAIN_JOB_FIELDS = [
  ...['queue', 'name', 'data', 'encoding', 'id', 'orderingKey', 'delayMs', 'attempts', 'backoffMs'],
];
/** BullMQ's default prefix for the names of queues. */
const PREFIX = 'bull:';
const QUEUE_NAME = matching(/^[^\s\p{C}]{1,255}$/u, 'have 1 to 255 characters without blanks');
const PLAIN_JOB = object({
  queue: keyOfQueue,
  name: or('job', keyText),
  encoding: or('json', oneOf(ENCODINGS)),
  id: or(null, keyText),
  orderingKey: or(undefined, keyText),
  delayMs: or(0, integer(0, TTL_MS_MAX)),
  attempts: or(ATTEMPTS, integer(1, ATTEMPTS_MAX)),
  backoffMs: or(BACKOFF_MS, integer(1, BACKOFF_MS_MAX)),
});

/** Returns the command that adds a job, or one for each line. Throws BadCommand. */
export function readPlainCommand(draft: Draft): Command {
  if (draft.encoding === 'utf8') {
    const jobs = readJobLines(draft.bytes);
    const queue = jobs[0]?.queueKey ?? '';
    return { name: 'addJobs', queueKey: queue, now: null, run: (at) => jobs.map((job) => addPlainJob(at, job)) };
  }
  const fields = CommandFields.of(draft, ['op', ...PLAIN_JOB_FIELDS]);
  if ((fields.scalar('op') ?? 'add') !== 'add') throw new BadCommand('op must be add');
  const job = readPlainJob(fields);
  return { name: 'addJobs', queueKey: job.queueKey, now: null, run: (at) => addPlainJob(at, job) };
}

function readJobLines(bytes: Uint8Array): readonly PlainJob[] {
  if (bytes.length === 0) throw new BadCommand('send at least one job, each as a line of JSON');
  if (!isUtf8(bytes)) throw new BadCommand('a command for this machine must be JSON');
  const lines = Buffer.from(bytes)
    .toString()
    .replace(/\n$/, '')
    .split('\n', LINES_MAX + 1);
  if (lines.length > LINES_MAX) throw new BadCommand(`a command can add at most ${LINES_MAX} jobs`);
  return lines.map((line, index) => {
    try {
      return readPlainJob(CommandFields.of({ encoding: 'json', bytes: Buffer.from(line) }, PLAIN_JOB_FIELDS));
    } catch (error) {
      if (error instanceof Error && lines.length > 1) error.message = `line ${index + 1}: ${error.message}`;
      throw error;
    }
  });
}

/** Throws BadCommand. */
export function readPlainJob(fields: CommandFields): PlainJob {
  const data = fields.verbatim('data')?.trim();
  if (data === undefined) throw new BadCommand('data is missing');
  const { queue, name, encoding, id, orderingKey, delayMs, attempts, backoffMs } = fields.read(PLAIN_JOB, 'op', 'data');
  if (encoding !== 'json' && !data.startsWith('"'))
    throw new BadCommand(`data must be a string, because encoding is ${encoding}`);
  // Members that are undefined are left out.
  const opts = JSON.stringify({
    attempts,
    backoff: { type: 'exponential', delay: backoffMs },
    removeOnComplete: id === null ? true : { age: DONE_KEPT_S },
    removeOnFail: { age: FAILED_KEPT_S },
    encoding: encoding === 'json' ? undefined : encoding,
    orderingKey,
    delay: delayMs || undefined,
  });
  return { queueKey: queue, id, name, data, opts };
}

export function addPlainJob(at: Moment, { queueKey: key, id, name, data, opts }: PlainJob): AddedJob {
  const { lastNumber } = at.queues;
  // The job has no parent, so it cannot be refused.
  const added = String(add(at, at.queues.add(key), { id, name, data, opts, timestamp: at.now, ...ALONE }));
  return at.queues.lastNumber === lastNumber ? { id: added, existing: true } : { id: added };
}

/** Returns the key of a queue. For a queue with another prefix, the name is PREFIX:NAME. Throws BadCommand. */
export function keyOfQueue(queue: unknown): string {
  const name = QUEUE_NAME(queue, 'queue');
  return queueKey(name.includes(':') ? name : `${PREFIX}${name}`, 'queue');
}

/** Returns the name from which `keyOfQueue` makes this key. */
export function nameOf(key: string): string {
  const name = key.slice(PREFIX.length);
  return key.startsWith(PREFIX) && !name.includes(':') ? name : key;
}
