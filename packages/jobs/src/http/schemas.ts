// Jobs. Their data is copied verbatim in both directions.
import { EncodingName, NullableString, READ, TtlMs, Type, WRITE } from 'paxmesh/feature';
import type { Static } from 'typebox';
import { type AddedJob, ATTEMPTS, ATTEMPTS_MAX, BACKOFF_MS, BACKOFF_MS_MAX, keyOfQueue } from '../state/plain-job.js';

export { type AddedJob, keyOfQueue };

const QueueName = Type.String({
  pattern: '^[^\\s]{1,255}$',
  description:
    'The name of a BullMQ queue, which exists as soon as you use it. With a prefix other than `bull`, write PREFIX:NAME',
});
const Data = Type.Unknown({ description: 'As `encoding` says. JSON is kept verbatim' });
const JobOptions = {
  name: Type.Optional(Type.String({ default: 'job', description: 'What a BullMQ worker sees as `job.name`' })),
  data: Data,
  encoding: Type.Optional(EncodingName),
  orderingKey: Type.Optional(
    Type.String({ description: 'Jobs with the same one run one after another, in the order in which they were added' }),
  ),
  attempts: Type.Optional(
    Type.Integer({ minimum: 1, maximum: ATTEMPTS_MAX, default: ATTEMPTS, description: 'Including the first one' }),
  ),
  backoffMs: Type.Optional(
    Type.Integer({
      minimum: 1,
      maximum: BACKOFF_MS_MAX,
      default: BACKOFF_MS,
      description: 'Pause after the first failure. It doubles with each further one',
    }),
  ),
};

export const NewJob = Type.Object(
  {
    queue: QueueName,
    ...JobOptions,
    id: Type.Optional(
      Type.String({
        description: 'No second job with the same id is added until ten minutes after the first one is done',
      }),
    ),
    delayMs: Type.Optional({ ...TtlMs, minimum: 0, description: 'Start the job after this time' }),
  },
  { $id: 'NewJob', additionalProperties: false },
);

export const JobAdded = Type.Object(
  {
    id: Type.String(),
    instanceId: Type.Integer({ minimum: 0 }),
    index: Type.Integer({ minimum: 0 }),
    existing: Type.Optional(Type.Literal(true, { description: 'A job with this id exists, or did until just now' })),
  },
  { $id: 'JobAdded' },
);

export const JobsRetried = Type.Object(
  {
    queue: QueueName,
    ids: Type.Optional(Type.Array(Type.String(), { maxItems: 2000 })),
    all: Type.Optional(Type.Boolean({ description: 'All failed jobs of the queue' })),
  },
  { $id: 'JobsRetried', additionalProperties: false },
);

export const JobCount = Type.Object({ count: Type.Integer({ minimum: 0 }) }, { $id: 'JobCount' });

const STATES = ['waiting', 'delayed', 'active', 'failed', 'completed', 'waiting-children'] as const;
export type JobState = (typeof STATES)[number];
const State = Type.Unsafe<JobState>({ type: 'string', enum: STATES });

export const JobListQuery = Type.Object({
  ...READ,
  queue: QueueName,
  state: Type.Optional(State),
  id: Type.Optional(Type.String({ description: 'Only this job' })),
  after: Type.Optional(
    Type.String({
      pattern: '^[0-9]_[0-9.e-]{1,30}_-?[0-9]{1,16}$',
      description: '`next` of the previous page',
    }),
  ),
  limit: Type.Optional(Type.Integer({ minimum: 1, maximum: 1000, default: 100 })),
});

export const JobDeleteQuery = Type.Object({
  ...WRITE,
  queue: QueueName,
  id: Type.Optional(
    Type.String({ description: 'This job, whatever its state. If a worker holds it, that worker loses it' }),
  ),
  state: Type.Optional(Type.Unsafe<'failed'>({ type: 'string', enum: ['failed'], description: 'All failed jobs' })),
});

export const JobPage = Type.Object(
  {
    items: Type.Array(
      Type.Object({
        id: Type.String(),
        name: Type.String(),
        state: State,
        data: Data,
        encoding: EncodingName,
        orderingKey: NullableString,
        attempt: Type.Integer({ minimum: 0, description: 'How often a worker has taken it' }),
        attempts: Type.Integer({ minimum: 1 }),
        worker: { ...NullableString, description: 'The worker that holds it now' },
        reason: { ...NullableString, description: 'Why the last attempt failed' },
        runAt: { ...NullableString, description: 'When a delayed job is due, by the clock of this node' },
        failedAt: { ...NullableString, description: 'When the last attempt failed' },
      }),
    ),
    next: { ...NullableString, description: '`after` of the next page' },
  },
  { $id: 'JobPage' },
);
export type JobPage = Static<typeof JobPage>;

const count = (description: string) => Type.Integer({ minimum: 0, description });

export const QueueList = Type.Object(
  {
    items: Type.Array(
      Type.Object({
        queue: Type.String(),
        waiting: count('Due, but not taken yet'),
        delayed: count('Due later, or waiting for their next attempt'),
        active: count('A worker has them'),
        failed: count('Will not be retried'),
        completed: count('Done, and kept as their options say'),
        waitingChildren: count('Parents with unfinished children'),
        oldestWaitingMs: Type.Unsafe<number | null>({
          type: ['integer', 'null'],
          description: 'How long the oldest job has been due',
        }),
        paused: Type.Boolean(),
        bytes: count('About how much memory the jobs need'),
        attempts: Type.Object(
          { done: count(''), failed: count(''), lost: count('The lease has ended') },
          { description: 'How attempts have ended since the queue was first used' },
        ),
      }),
    ),
  },
  { $id: 'QueueList' },
);
export type QueueList = Static<typeof QueueList>;

export const QueueQuery = Type.Object({ ...WRITE, queue: QueueName });
export const QueueChange = Type.Object(
  { paused: Type.Boolean({ description: 'Workers get no jobs from a paused queue' }) },
  { $id: 'QueueChange', additionalProperties: false },
);
export const QueueChanged = Type.Object({ queue: Type.String(), paused: Type.Boolean() }, { $id: 'QueueChanged' });
