import type { ConsumerStatus } from '@paxmesh/client';
import { count, duration } from '../format.js';
import { NamedTable } from './named-table.js';

/** A busy consumer is always slightly behind, so a shorter lag counts as healthy. */
const LATE_MS = 60_000;

export function Consumers() {
  const empty = (
    <>
      No consumers yet. Your app creates one with <code>paxmesh.consume()</code>.
    </>
  );
  return (
    <NamedTable title="Consumers" path="/consumers" class="consumers" Row={Row} empty={empty}>
      <th>Name</th>
      <th>Filter</th>
      <th class="number wide">Next instance</th>
      <th class="number">Lag</th>
    </NamedTable>
  );
}

function Row({ item }: { readonly item: ConsumerStatus }) {
  const { name, streamPrefix, machines, next, lagMs, isTrimmed } = item;
  return (
    <>
      <tr>
        <th scope="row" title={name}>
          <i class={`dot ${isTrimmed ? 'bad' : lagMs < LATE_MS ? 'good' : 'fair'}`} /> {name}
        </th>
        <td>
          <span class="muted wide">{machines === null ? 'streams' : 'machines'}</span>{' '}
          <code>{machines?.join(', ') ?? `${streamPrefix}*`}</code>
        </td>
        <td class="number wide muted">{count(next)}</td>
        <td class="number">{lagMs === 0 ? <span class="muted">up to date</span> : duration(lagMs)}</td>
      </tr>
      {isTrimmed && (
        <tr class="details">
          <td colspan={3} class="muted">
            <span class="error">Its next values were trimmed.</span> To skip them, run{' '}
            <code>paxmesh consumers reset</code> with <code>--from next</code>.
          </td>
        </tr>
      )}
    </>
  );
}
