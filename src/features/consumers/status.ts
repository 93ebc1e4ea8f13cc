// How far consumers are. This never reads the log, so it also works while their values can't be read.
import type { InstanceId, Millis } from '../../core/ids.js';
import type { GroupApi } from '../../engine/api.js';
import type { Metric, Sample } from '../../http/prometheus.js';
import type { Page } from '../../state/tables/entries.js';
import { firstUnhandled, valueFilterOf } from './batches.js';
import { CONSUMER, CONSUMERS_MAX, type Consumer, hasWork, missesValues } from './consumers.js';

/** `applied` is the instance at which the consumer was read. */
export function statusOf(consumer: Consumer, applied: InstanceId, log: GroupApi['log']) {
  const { name, streamPrefix, machines } = consumer;
  return {
    name,
    streamPrefix,
    machines: machines?.split(',') ?? null,
    next: nextOf(consumer, applied),
    lagMs: lagMsOf(consumer),
    isTrimmed: isTrimmed(consumer, log),
  };
}

function isTrimmed(consumer: Consumer, log: GroupApi['log']): boolean {
  const first = firstUnhandled(consumer, log);
  if (first > consumer.last) return false;
  return first < log.firstKeptFor(valueFilterOf(consumer)) || missesValues(consumer, consumer);
}

/** Returns the instance before which the consumer has handled all its values. */
export function nextOf(consumer: Consumer, applied: InstanceId): InstanceId {
  return hasWork(consumer) ? consumer.instance : applied + 1;
}

/** It's at least 1 while there is work, even if the clock of the node that proposed the value is ahead. */
function lagMsOf(consumer: Consumer): Millis {
  return hasWork(consumer) ? Math.max(1, Date.now() - consumer.wallMs) : 0;
}

export async function consumerMetrics(groups: readonly GroupApi[]): Promise<readonly Metric[]> {
  const query = { prefix: '', after: null, limit: CONSUMERS_MAX };
  const lags = groups.flatMap(({ name: group, machines }) => {
    // On a node that is cut off, the lag would grow although the consumer keeps up.
    const page =
      machines.isolation() === null ? (machines.present(CONSUMER, query) as Page<Consumer> | undefined) : null;
    return page?.items.map((each): Sample => [{ group, consumer: each.name }, lagMsOf(each) / 1000]) ?? [];
  });
  const help = "Age of a consumer's position, or 0 if it has nothing to do";
  return [{ name: 'paxmesh_consumer_lag_seconds', type: 'gauge', help, read: () => lags }];
}
