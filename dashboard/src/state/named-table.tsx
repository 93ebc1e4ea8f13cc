import { useSignal } from '@preact/signals';
import type { ComponentChildren, FunctionComponent } from 'preact';
import { List, ShowMore } from '../list.js';
import { usePolled } from '../polled.js';
import { Search } from '../search.js';
import { type Named, NO_MATCH, prefix, readItems } from './named-list.js';

interface NamedTableProps<Item> {
  readonly title: string;
  /** The path of the list in the group. */
  readonly path: string;
  readonly class: string;
  readonly Row: FunctionComponent<{ readonly item: Item }>;
  readonly empty: ComponentChildren;
  /** The headers of the columns. */
  readonly children: ComponentChildren;
}

const EVERY_MS = 1000;
const PAGE = 100;

/** Shows a searchable table of named items, and refreshes it every second. */
export function NamedTable<Item extends Named>(props: NamedTableProps<Item>) {
  const { title, path, Row, empty, children } = props;
  const rowsMax = useSignal(PAGE);
  const listing = usePolled(EVERY_MS, () => readItems<Item>(path, prefix.value, rowsMax.value));
  const { items = [], next = null } = listing.value.value ?? {};
  return (
    <section class="panel flush" aria-label={title}>
      <header class="path">
        <h2>{title}</h2>
        <Search text={prefix} />
      </header>
      <List
        source={listing}
        count={items.length}
        empty={prefix.value === '' ? empty : NO_MATCH}
        rest={next === null ? null : <ShowMore onClick={() => (rowsMax.value += PAGE)} />}
      >
        <table class={`entries ${props.class}`} hidden={items.length === 0}>
          <thead>
            <tr>{children}</tr>
          </thead>
          <tbody>
            {items.map((item) => (
              <Row key={item.name} item={item} />
            ))}
          </tbody>
        </table>
      </List>
    </section>
  );
}
