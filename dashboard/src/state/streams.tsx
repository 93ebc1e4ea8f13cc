import { address, hrefOfStream } from '../address.js';
import { status } from '../cluster.js';
import { count } from '../format.js';
import { StreamView } from '../stream.js';
import { NamedTable } from './named-table.js';

interface Stream {
  readonly name: string;
  readonly revision: number;
  readonly instanceId: number;
}

export function Streams() {
  const [, , name = ''] = address.value;
  if (name !== '') return <StreamView key={name} name={name} />;
  const empty = (
    <>
      No streams yet. Start one: <code>paxmesh streams append account/ada '{'{"amount":50}'}'</code>
    </>
  );
  return (
    <NamedTable title="Streams" path="/streams" class="streams" Row={Row} empty={empty}>
      <th>Name</th>
      <th class="number">Revision</th>
      <th class="number wide">Last instance</th>
    </NamedTable>
  );
}

function Row({ item: { name, revision, instanceId } }: { readonly item: Stream }) {
  return (
    <tr>
      <th scope="row">
        <a href={hrefOfStream(name)}>{name}</a>{' '}
        {status.value?.heldBy === name && <span class="tag">oldest in a full store</span>}
      </th>
      <td class="number">{count(revision)}</td>
      <td class="number wide muted">{count(instanceId)}</td>
    </tr>
  );
}
