// Lists the fields of a machine, or the entries of a field.
import { useSignal } from '@preact/signals';
import type { Field } from '../address.js';
import { count, timeOfDay } from '../format.js';
import { List, ShowMore } from '../list.js';
import { pause, usePolled } from '../polled.js';
import { Search } from '../search.js';
import { EVERY_MS, type Row, type RowPage, read, untilAborted } from './api.js';
import { Rows } from './rows.js';

interface RowListProps {
  readonly machine: string;
  /** Null for the list of fields. */
  readonly field: string | null;
  readonly prefix: Field;
  readonly open: string;
  readonly hrefOf: (row: Row) => string;
  /** The list is read again when this changes. */
  readonly repairs: { readonly value: number };
}

interface Found extends RowPage {
  readonly isSearching: boolean;
}

const SINGULARS = { fields: 'field', entries: 'entry' } as const;
const PAGE = 100;
const PREVIEW_CHARS = 600;
/** A search waits for the next letter this long. */
const TYPING_MS = 120;
/** A search through more rows isn't repeated by itself, because that would keep the node busy. */
const REPEATED_ROWS_MAX = 50_000;
/** Fewer fields than this need no search. */
const FEW_FIELDS = 12;

/** Yields what it has found so far while a long search runs, and then the result. */
async function* search(
  question: Readonly<Record<string, string | null>>,
  wanted: number,
  signal: AbortSignal,
): AsyncGenerator<Found> {
  if (question['prefix'] !== '') await pause(TYPING_MS);
  let [items, searched, after] = [[] as readonly Row[], 0, null as string | null];
  while (!signal.aborted) {
    const limit = Math.min(1000, wanted - items.length);
    const page: RowPage = await read('/rows', { ...question, after, limit, preview: PREVIEW_CHARS });
    [items, searched, after] = [[...items, ...page.items], searched + page.searched, page.next];
    const [isSearching, isLong] = [after !== null && items.length < wanted, searched > REPEATED_ROWS_MAX];
    if (!isSearching || isLong) yield { ...page, items, searched, isSearching };
    if (!isSearching) return isLong ? untilAborted(signal) : undefined;
  }
}

export function RowList({ machine, field, prefix, open, hrefOf, repairs }: RowListProps) {
  const wanted = useSignal(PAGE);
  const polled = usePolled(EVERY_MS, (signal) => {
    void repairs.value;
    return search({ name: machine, field, prefix: prefix.value }, wanted.value, signal);
  });
  const { value: found } = polled.value;
  const { items = [], size = 0, type } = found ?? {};
  const noun = field === null ? 'fields' : 'entries';
  const isPartial = found !== null && found.next !== null;
  return (
    <section class={`panel flush ${noun}-list`} aria-label={field === null ? 'Fields' : 'Entries'}>
      <header class="path">
        <h2>
          {field ?? 'Fields'} {field !== null && type !== undefined && <span class="tag">{type}</span>}
        </h2>
        {(field !== null || size > FEW_FIELDS || prefix.value !== '') && (
          <Search
            text={prefix}
            label={field === null ? 'Field prefix' : 'Key prefix'}
            placeholder={field === null ? 'Begins with' : 'Key begins with'}
          />
        )}
      </header>
      <div class="scrolled">
        <List
          source={polled}
          count={items.length}
          empty={
            prefix.value === '' ? `There are no ${noun}.` : `No ${field === null ? 'field' : 'key'} begins with this.`
          }
          rest={isPartial ? !found.isSearching && <ShowMore onClick={() => (wanted.value += PAGE)} /> : null}
        >
          <Rows items={items} type={type} open={open} hrefOf={hrefOf} />
        </List>
      </div>
      {found !== null && (field !== null || isPartial || prefix.value !== '') && (
        <p class={`note muted small ${polled.isCurrent.value ? '' : 'stale'}`} role="status">
          {extentOf(found, noun, prefix.value !== '')}
          {!found.isSearching && found.searched > REPEATED_ROWS_MAX && (
            <>
              {` at ${timeOfDay(polled.readAt.value as Date)} · `}
              <button type="button" class="link" onClick={() => polled.refresh()}>
                Search again
              </button>
            </>
          )}
        </p>
      )}
    </section>
  );
}

/** Says how much of the whole the list covers. */
function extentOf(
  { items: { length }, size, searched, next, isSearching }: Found,
  noun: keyof typeof SINGULARS,
  isSearch: boolean,
): string {
  const all = `${count(size)} ${size === 1 ? SINGULARS[noun] : noun}`;
  if (isSearching) return `Searching … ${count(length)} found in ${count(searched)} of ${all}`;
  if (!isSearch) return next === null ? all : `The first ${count(length)} of ${all}`;
  return `${count(length)} found in ${next === null ? '' : `the first ${count(searched)} of `}${all}`;
}
