// Computes a consumer's status and metrics: its position, its lag, its failures, and whether values that it needs were trimmed.
// This uses the consumer's rows and the log's bounds, but reads no instance, so it also works when the consumer's values are
// lost.
import { isoTime } from '../../base/iso-time.js';
import type { InstanceId, Millis } from '../../core/ids.js';
import type { GroupApi } from '../../engine/api.js';
import type { Metric, Sample } from '../../http/prometheus.js';
import type { Page } from '../../state/tables/entries.js';
import { firstUnhandled, valueFilterOf } from './batches.js';
import { CONSUMER, CONSUMERS_MAX } from './consumers.js';
import { type Consumer, hasWork, missesValues, oldestOf, type Partition } from './partition.js';

/** `applied` is the instance at which the consumer was read. */
export function statusOf(consumer: Consumer, applied: InstanceId, log: GroupApi['log']) {
  const { name, streamPrefix, machines, partitions } = consumer;
  return {
    name,
    streamPrefix,
    machines: machines === null ? null : [machines],
    partitions: partitions.length,
    next: nextOf(consumer, applied),
    lagMs: lagMsOf(consumer),
    isTrimmed: partitions.some((partition) => isTrimmed(partition, log)),
    failures: failuresOf(consumer),
  };
}

function failuresOf({ partitions }: Consumer) {
  return partitions.filter(hasWork).flatMap(({ index: partition, failure }) => {
    if (failure === null) return [];
    const { attempts, error, wallMs, size, instanceId, index, stream, revision } = failure;
    return { partition, attempts, error, time: isoTime(wallMs), size, instanceId, index, stream, revision };
  });
}

function isTrimmed(partition: Partition, log: GroupApi['log']): boolean {
  const first = firstUnhandled(partition, log);
  if (first > partition.last) return false;
  return first < log.firstKeptFor(valueFilterOf(partition)) || missesValues(partition, partition);
}

/** Returns the instance before which the consumer has handled all its values. */
export function nextOf({ partitions }: Consumer, applied: InstanceId): InstanceId {
  return oldestOf(partitions)?.instance ?? applied + 1;
}

/** Returns the age of the oldest position with work, or 0 if idle. It's at least 1 with work, even if clocks differ. */
function lagMsOf({ partitions }: Consumer): Millis {
  return Math.max(0, ...partitions.filter(hasWork).map(({ wallMs }) => Math.max(1, Date.now() - wallMs)));
}

function attemptsOf(consumer: Consumer): number {
  return Math.max(0, ...failuresOf(consumer).map(({ attempts }) => attempts));
}

export async function consumerMetrics(groups: readonly GroupApi[]): Promise<readonly Metric[]> {
  const query = { prefix: '', after: null, limit: CONSUMERS_MAX };
  const all = groups.flatMap(({ name: group, machines }) => {
    // On a node that is cut off, the lag would grow although the consumer keeps up.
    const page =
      machines.isolation() === null ? (machines.present(CONSUMER, query) as Page<Consumer> | undefined) : null;
    return page?.items.map((consumer) => ({ group, consumer })) ?? [];
  });
  const gauge = (name: string, help: string, read: (consumer: Consumer) => number): Metric => {
    const samples = all.map(({ group, consumer }): Sample => [{ group, consumer: consumer.name }, read(consumer)]);
    return { name, type: 'gauge', help, read: () => samples };
  };
  return [
    gauge(
      'paxmesh_consumer_lag_seconds',
      "Age of a consumer's position, or 0 if it has nothing to do",
      (consumer) => lagMsOf(consumer) / 1000,
    ),
    gauge(
      'paxmesh_consumer_failed_attempts',
      "How often a consumer's next value has failed, in the partition with the most attempts",
      attemptsOf,
    ),
  ];
}
