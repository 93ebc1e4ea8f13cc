import type { FeatureDocuments } from 'paxmesh/feature';
import { OPTIONS_CHARACTERS_MAX } from '../state/arguments.js';
import { EVENTS_MAX, EVENTS_SHARE } from '../state/moves.js';

const jobData = { to: 'ada@example.com' };
const nextAt = '2026-12-24T02:00:00.000Z';

export const documents: FeatureDocuments = {
  components: {
    NewJob: { queue: 'mail', data: jobData, orderingKey: 'ada' },
    JobAdded: { id: '42', instanceId: 1204, index: 0 },
    JobsRetried: { queue: 'mail', all: true },
    JobCount: { count: 3 },
    JobPage: {
      items: [
        {
          ...{
            id: '42',
            name: 'job',
            state: 'delayed',
            data: jobData,
            encoding: 'json',
            orderingKey: 'ada',
            attempt: 1,
            attempts: 20,
          },
          ...{ worker: null, reason: 'the server is down', runAt: nextAt, failedAt: null },
        },
      ],
      next: null,
    },
    QueueList: {
      items: [
        {
          ...{
            queue: 'mail',
            waiting: 12,
            delayed: 1,
            active: 4,
            waitingChildren: 0,
            completed: 100,
            failed: 0,
            oldestWaitingMs: 830,
            paused: false,
          },
          ...{ bytes: 4096, attempts: { done: 9120, failed: 3, lost: 0 } },
        },
      ],
    },
    QueueChange: { paused: true },
    QueueChanged: { queue: 'mail', paused: true },
  },
  operation: { job: 'NewJob' },
  requests: { addJobs: { 'application/x-ndjson': '{"queue":"mail","data":{"to":"ada@example.com"}}\n' } },
  limits: [
    ['Options of jobs that are added together', { bytes: OPTIONS_CHARACTERS_MAX }, '422 `command-rejected`'],
    ['Log of a job', 'the newest 2 to 4 MiB', 'older lines are deleted'],
    [
      "Events of BullMQ's queues",
      `${EVENTS_MAX.toLocaleString('en')} per queue, and 1/${1 / EVENTS_SHARE} of the state`,
      'the oldest of all queues are deleted',
    ],
  ],
};
