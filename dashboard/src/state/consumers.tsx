import type { ConsumerFailure, ConsumerStatus } from '@paxmesh/client';
import { nameOfValues, withoutValues } from '@paxmesh/client/failing-value.js';
import { consumerWarning } from '#health';
import { hrefOfStream } from '../address.js';
import { age, count, duration } from '../format.js';
import { type Value, ValueText } from '../log-values.js';
import { usePolled } from '../polled.js';
import { getValues, group, inGroup } from '../server.js';
import { TONES } from '../warnings.js';
import { NamedTable } from './named-table.js';

/** A failing value doesn't change, so it's rarely read again. */
const VALUE_EVERY_MS = 30_000;
const VALUE_CHARS_MAX = 1000;

export function Consumers() {
  const empty = (
    <>
      No consumers yet. Your app creates one with <code>paxmesh.consume()</code>.
    </>
  );
  return (
    <NamedTable title="Consumers" path="/consumers" class="consumers" Row={Row} empty={empty}>
      <th>Name</th>
      <th class="wide">Filter</th>
      <th class="number wide">Next instance</th>
      <th class="number">Lag</th>
    </NamedTable>
  );
}

function Row({ item }: { readonly item: ConsumerStatus }) {
  const { name, streamPrefix, machines, partitions, next, lagMs, isTrimmed, failures } = item;
  const warning = consumerWarning(item, group.value);
  return (
    <>
      <tr>
        <th scope="row">
          <i class={`dot ${warning === null ? 'good' : TONES[warning.severity]}`} /> {name}
        </th>
        <td class="wide">
          <span class="muted">{machines === null ? 'streams' : 'machines'}</span>{' '}
          <code>{machines?.join(', ') ?? `${streamPrefix}*`}</code>
          {partitions > 1 && <span class="muted"> in {partitions} partitions</span>}
        </td>
        <td class="number wide muted">{count(next)}</td>
        <td class="number">{lagMs === 0 ? <span class="muted">up to date</span> : duration(lagMs)}</td>
      </tr>
      {isTrimmed && (
        <tr class="details">
          <td colspan={4} class="muted">
            <span class="error">Its next values were trimmed.</span> To skip them, run{' '}
            <code>paxmesh consumers reset</code> with <code>--from next</code>.
          </td>
        </tr>
      )}
      {failures.map((failure) => (
        <FailureRow key={failure.partition} consumer={item} failure={failure} />
      ))}
    </>
  );
}

interface FailureProps {
  readonly consumer: ConsumerStatus;
  readonly failure: ConsumerFailure;
}

function FailureRow({ consumer, failure }: FailureProps) {
  const { partition, attempts, size, stream, error, time } = failure;
  const values = nameOfValues(failure);
  const ago = `${age(Math.max(0, Date.now() - Date.parse(time)))} ago`;
  return (
    <tr class="details">
      <td colspan={4}>
        <p>
          <span class="error">{consumer.partitions === 1 ? 'Fails' : `Partition ${partition} fails`}</span>{' '}
          {size === 1 ? 'at' : 'in'} {stream === null ? values : <a href={hrefOfStream(stream)}>{values}</a>}
        </p>
        <dl class="failure">
          {size === 1 && !consumer.isTrimmed && <FailingValue key={values} consumer={consumer} failure={failure} />}
          <dt>Error</dt>
          <dd>{withoutValues(error, failure)}</dd>
          <dt>Attempts</dt>
          <dd>
            {attempts === 0 ? `none alone so far; a batch failed ${ago}` : `${count(attempts)}, the last one ${ago}`}
          </dd>
        </dl>
        {size === 1 && (
          <p class="muted">
            Deploy a fix, or skip the value with <code>paxmesh consumers skip</code>.
          </p>
        )}
      </td>
    </tr>
  );
}

function FailingValue({ consumer: { name }, failure: { partition, instanceId, revision } }: FailureProps) {
  const query = new URLSearchParams({ name, partition: String(partition), limit: '1', read: 'local' });
  const read = () =>
    getValues<{ readonly values: readonly (Value & { instanceId: number })[] }>(inGroup(`/batches?${query}`));
  const [value] = usePolled(VALUE_EVERY_MS, read).value.value?.values ?? [];
  // The consumer might have moved on since its status was read.
  if (value?.instanceId !== instanceId || (value.revision ?? null) !== revision) return null;
  return (
    <>
      <dt>Value</dt>
      <dd>
        <ValueText value={value} charsMax={VALUE_CHARS_MAX} />
      </dd>
    </>
  );
}
