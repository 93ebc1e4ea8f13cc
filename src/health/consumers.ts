// Warnings about consumers. The reports of the nodes don't include them, so they're read from each group.
import type { ConsumerStatus } from '../../packages/client/src/consumer.js';
import { nameOfValues, withoutValues } from '../../packages/client/src/failing-value.js';
import { messageOf } from '../base/message-of.js';
import { acrossGroups, CLUSTER, type Warning } from './warning.js';
import { commandFor, counted, timeOf } from './words.js';

/** A busy consumer is always slightly behind, so a shorter lag counts as healthy. */
const LATE_MS = 60_000;
/** A browser only opens six connections to a node, and the page needs some for its other reads. */
const READERS = 3;
const QUERY = { limit: '1000', read: 'local', timeoutMs: '2000' };

/** Sends a GET to a node, and returns the parsed response. */
export type Get = <Result>(path: string) => Promise<Result>;

/** Reads the consumers of these groups. A group that can't be read gets a warning, because one of its consumers might be stuck. */
export async function readConsumerWarnings(groups: readonly string[], get: Get): Promise<readonly Warning[]> {
  const found: (readonly Warning[])[] = [];
  const waiting = groups.entries();
  const read = async (): Promise<void> => {
    for (const [index, group] of waiting) found[index] = await warningsIn(group, get);
  };
  await Promise.all(Array.from({ length: READERS }, read));
  return acrossGroups(found.flat());
}

async function warningsIn(group: string, get: Get): Promise<readonly Warning[]> {
  const warnings: Warning[] = [];
  try {
    for (let after: string | null = ''; after !== null; ) {
      const query: URLSearchParams = new URLSearchParams({ ...QUERY, ...(after && { after }) });
      const { items, next } = await get<{ readonly items: readonly ConsumerStatus[]; readonly next: string | null }>(
        `/v1/groups/${encodeURIComponent(group)}/consumers?${query}`,
      );
      warnings.push(...items.flatMap((consumer) => consumerWarning(consumer, group) ?? []));
      after = next;
    }
  } catch (error) {
    const summary = 'the consumers could not be checked';
    warnings.push({
      severity: 'warning',
      subject: CLUSTER,
      groups: [group],
      summary,
      cause: messageOf(error),
      advice: [],
    });
  }
  return warnings;
}

/** Returns the worst problem of a consumer, or null. */
export function consumerWarning(consumer: ConsumerStatus, group: string): Warning | null {
  const { name, partitions, lagMs, isTrimmed, failures } = consumer;
  const about = { subject: { kind: 'consumer', name }, groups: [group] } as const;
  if (isTrimmed) {
    const command = commandFor(group, 'consumers', 'reset', name, '--from', 'next');
    const summary = `consumer ${name} is stuck, because its next values were trimmed`;
    return { ...about, severity: 'error', summary, advice: [{ text: 'skip them', command }] };
  }
  const [failure] = failures.toSorted((one, other) => other.attempts - one.attempts);
  if (failure !== undefined) {
    const { partition, size, error } = failure;
    const others = failures.length > 1 ? `, and in ${counted(failures.length - 1, 'other partition')}` : '';
    const where = partitions > 1 ? ['--partition', String(partition)] : [];
    const skip = {
      text: 'deploy a fix, or skip the value',
      command: commandFor(group, 'consumers', 'skip', name, ...where),
    };
    return {
      ...about,
      severity: 'error',
      summary: `consumer ${name} fails ${size === 1 ? 'at' : 'in'} ${nameOfValues(failure)}${others}`,
      cause: withoutValues(error, failure),
      advice: size === 1 ? [skip] : [{ text: 'keep it running, so that it finds out which value fails' }],
    };
  }
  if (lagMs < LATE_MS) return null;
  const advice = [{ text: 'check that a process runs it, and read its errors' }];
  return { ...about, severity: 'warning', summary: `consumer ${name} is ${timeOf(lagMs)} behind`, advice };
}
