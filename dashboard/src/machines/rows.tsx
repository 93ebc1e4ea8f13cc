// Shows rows as links. Entries that are objects with a few members get a column for each member.
import { count } from '../format.js';
import type { Row, RowPage } from './api.js';
import { Json } from './json.js';

interface RowsProps {
  readonly items: readonly Row[];
  readonly type: RowPage['type'] | undefined;
  /** The key of the open row. */
  readonly open: string;
  readonly hrefOf: (row: Row) => string;
}

const COLUMNS_MAX = 10;

export function Rows({ items, type, open, hrefOf }: RowsProps) {
  const columns = type === 'Map' ? columnsOf(items) : [];
  return (
    <ul class={`rows ${columns.length > 0 ? 'with-columns' : ''}`}>
      {columns.length > 0 && (
        <li aria-hidden="true">
          <p>
            {['Key', ...columns].map((name, at) => (
              <span key={at}>{name}</span>
            ))}
          </p>
        </li>
      )}
      {items.map((row) => (
        <li key={row.key}>
          <a href={hrefOf(row)} aria-current={row.key === open ? 'true' : undefined}>
            <b>{row.key}</b>
            {columns.length > 0 ? (
              <Cells value={row.value as object} columns={columns} />
            ) : (
              type !== 'Set' && <Summary row={row} />
            )}
          </a>
        </li>
      ))}
    </ul>
  );
}

/** Returns none unless all values are plain objects. */
function columnsOf(items: readonly Row[]): readonly string[] {
  const names = new Set<string>();
  for (const { value } of items) {
    if (typeof value !== 'object' || value === null || Array.isArray(value) || '$' in value) return [];
    for (const name of Object.keys(value)) names.add(name);
  }
  return names.size > COLUMNS_MAX ? [] : [...names];
}

function Cells({ value, columns }: { readonly value: object; readonly columns: readonly string[] }) {
  const members = new Map(Object.entries(value));
  return (
    <>
      {columns.map((name) => (
        <span key={name}>{members.has(name) && <Json isBrief text={JSON.stringify(members.get(name))} />}</span>
      ))}
    </>
  );
}

function Summary({ row: { type, size = 0, value, preview } }: { readonly row: Row }) {
  if (type === undefined) return <Json isBrief text={preview === undefined ? JSON.stringify(value) : `${preview}…`} />;
  return (
    <span class="muted">
      {type} of {count(size)}
    </span>
  );
}
