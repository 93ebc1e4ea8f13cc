import type { GroupApi, Metric } from 'paxmesh/feature';
import { queueList } from './queue-views.js';
import type { QueueList } from './schemas.js';

const STATES = ['waiting', 'delayed', 'active', 'failed'] as const;
const OUTCOMES = ['done', 'failed', 'lost'] as const;
/** The queues of a group with the most attempts have their own series. */
const NAMED_MAX = 100;
/** A long instance is applied within this time. */
const STATE_MS = 1000;
/** No queue can have this name. */
const OTHERS = '(others)';

type QueueView = QueueList['items'][number];
type Queue = Pick<QueueView, 'queue' | 'oldestWaitingMs' | (typeof STATES)[number]> & {
  readonly attempts: QueueView['attempts'] | null;
};

/** Queries all queues once, regardless of the number of metrics. */
export async function queueMetrics(groups: readonly GroupApi[]): Promise<readonly Metric[]> {
  const each = await Promise.all(
    groups.map(async (group) =>
      shown(await queuesOf(group)).map((queue) => [{ group: group.name, queue: queue.queue }, queue] as const),
    ),
  );
  const queues = each.flat();
  const gauge = (name: string, help: string, read: (queue: Queue) => number): Metric => {
    return { name, type: 'gauge', help, read: () => queues.map(([labels, queue]) => [labels, read(queue)]) };
  };
  return [
    {
      name: 'paxmesh_jobs',
      type: 'gauge',
      help: 'Jobs by state',
      read: () =>
        queues.flatMap(([labels, queue]) => STATES.map((state) => [{ ...labels, state }, queue[state]] as const)),
    },
    gauge('paxmesh_jobs_oldest_seconds', 'How long the oldest waiting job has been due', ({ oldestWaitingMs }) => {
      return (oldestWaitingMs ?? 0) / 1000;
    }),
    {
      name: 'paxmesh_job_attempts_total',
      type: 'counter',
      help: 'Attempts at jobs by outcome',
      read: () =>
        queues.flatMap(([labels, { attempts }]) =>
          attempts === null ? [] : OUTCOMES.map((outcome) => [{ ...labels, outcome }, attempts[outcome]] as const),
        ),
    },
  ];
}

/** Returns nothing while the group has no state. */
async function queuesOf({ machines }: GroupApi): Promise<readonly QueueView[]> {
  return machines.query('job', queueList, { read: 'local', timeoutMs: STATE_MS }).then(
    ({ answer }) => answer as readonly QueueView[],
    () => [],
  );
}

/**
 * Returns the busiest queues, and one for all others. That one has no attempts, because a counter must not decrease.
 */
function shown(queues: readonly QueueView[]): readonly Queue[] {
  if (queues.length <= NAMED_MAX) return queues;
  const busiest = [...queues].sort((a, b) => attemptsOf(b) - attemptsOf(a));
  const others = busiest.splice(NAMED_MAX);
  const sum = (state: (typeof STATES)[number]) => others.reduce((total, queue) => total + queue[state], 0);
  return [
    ...busiest,
    {
      queue: OTHERS,
      waiting: sum('waiting'),
      delayed: sum('delayed'),
      active: sum('active'),
      failed: sum('failed'),
      oldestWaitingMs: others.reduce((oldest, { oldestWaitingMs }) => Math.max(oldest, oldestWaitingMs ?? 0), 0),
      attempts: null,
    },
  ];
}

function attemptsOf({ attempts }: QueueView): number {
  return attempts.done + attempts.failed + attempts.lost;
}
