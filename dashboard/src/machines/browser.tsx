// Shows the fields of a machine, the entries of the open field, and the open row.
import { useSignal } from '@preact/signals';
import { address, hrefWithin, parameter } from '../address.js';
import { Outdated } from '../list.js';
import { usePolled } from '../polled.js';
import { OpenPanel } from '../state/open-panel.js';
import { EVERY_MS, type Row, type RowPage, read } from './api.js';
import { RowEditor } from './row-editor.js';
import { RowList } from './row-list.js';

const openField = parameter('field');
const openKey = parameter('key');
const fieldPrefix = parameter('fields');
const keyPrefix = parameter('prefix');
/** The first of this many fields that has entries is open at first. */
const FIRST_FIELDS = 20;

interface Opened {
  readonly field: string;
  readonly hasEntries: boolean;
}

/** Returns null if the machine has no fields. */
async function openedIn(machine: string, named: string): Promise<Opened | null> {
  if (named !== '') {
    const { type } = await read<RowPage>('/rows', { name: machine, field: named, limit: 1, preview: 0 });
    return { field: named, hasEntries: type !== 'fields' };
  }
  const { items } = await read<RowPage>('/rows', { name: machine, limit: FIRST_FIELDS, preview: 0 });
  const first = items.find(({ type }) => type !== undefined) ?? items[0];
  return first === undefined ? null : { field: first.key, hasEntries: first.type !== undefined };
}

export function Browser({ machine }: { readonly machine: string }) {
  const repairs = useSignal(0);
  const polled = usePolled(EVERY_MS, () => {
    void repairs.value;
    return openedIn(machine, openField.value);
  });
  const { value: last } = polled.value;
  const opened = openField.value === '' || openField.value === last?.field ? last : null;
  const { field = openField.value, hasEntries = false } = opened ?? {};
  const entry = hasEntries && openKey.value !== '' ? openKey.value : null;
  const hrefWith = (changes: Readonly<Record<string, string>>): string => hrefWithin(address.value, changes);
  const editor = (
    <RowEditor
      key={`${field} ${entry}`}
      machine={machine}
      field={field}
      entry={entry}
      onRepair={() => repairs.value++}
    />
  );
  const list = { machine, repairs };
  return (
    <div class={`browser ${entry === null ? '' : 'with-entry'}`}>
      <RowList
        {...list}
        field={null}
        prefix={fieldPrefix}
        open={field}
        hrefOf={({ key }: Row) => hrefWith({ field: key, key: '', prefix: '' })}
      />
      {hasEntries ? (
        <RowList
          {...list}
          key={field}
          field={field}
          prefix={keyPrefix}
          open={entry ?? ''}
          hrefOf={({ key }) => hrefWith({ field, key })}
        />
      ) : (
        <section class="panel detail" aria-label="Field">
          <h2>{field}</h2>
          {opened === null ? <Outdated source={polled} /> : editor}
        </section>
      )}
      {entry !== null && (
        <OpenPanel name={entry} onClose={() => (location.hash = hrefWith({ key: '' }))}>
          {editor}
        </OpenPanel>
      )}
    </div>
  );
}
