// One stream, newest values first.
import { useSignal } from '@preact/signals';
import { hrefTo } from './address.js';
import { count, moment } from './format.js';
import { Preview, textOf, type Value } from './log-values.js';
import { LongText } from './long-text.js';
import { usePolled } from './polled.js';
import { get, inGroup } from './server.js';

interface Item extends Pick<Value, 'index' | 'encoding' | 'value'> {
  readonly revision: number;
  readonly instanceId: number;
  readonly time: string | null;
}

interface Page {
  readonly items: readonly Item[];
  readonly revision: number;
}

const PAGE = 50;
const POLL_MS = 1000;

export function StreamView({ name }: { readonly name: string }) {
  /** The first revision to show, or null for the newest values. */
  const first = useSignal<number | null>(null);
  const opened = useSignal<number | null>(null);
  const { value: page, failure } = usePolled(POLL_MS, () => {
    const query = new URLSearchParams({ name, from: String(first.value ?? -PAGE), limit: String(PAGE), read: 'local' });
    return get<Page>(inGroup(`/streams?${query}`));
  });
  const { items = [], revision = 0 } = page.value ?? {};
  const oldest = items[0]?.revision ?? 1;
  const next = oldest + items.length;
  return (
    <div class="log">
      <div class="bar stream">
        <a href={hrefTo(['log'])}>Log</a> / <h2>{name}</h2>
        {page.value !== null && <span>{revision === 1 ? '1 value' : `${count(revision)} values`}</span>}
        <button
          type="button"
          class="end"
          disabled={first.value === null}
          onClick={() => (first.value = next + PAGE > revision ? null : next)}
        >
          Newer
        </button>
        <button type="button" disabled={oldest === 1} onClick={() => (first.value = Math.max(1, oldest - PAGE))}>
          Older
        </button>
      </div>
      {failure.value !== null && (
        <p class="error" role="alert">
          {failure}
        </p>
      )}
      <section class="panel flush" aria-label={`Stream ${name}`}>
        <table class="entries">
          <thead>
            <tr>
              <th class="number">Revision</th>
              <th class="wide time">Time</th>
              <th>Value</th>
              <th class="number wide instance">Instance</th>
            </tr>
          </thead>
          <tbody>
            {items.toReversed().map((item) => {
              const isOpen = opened.value === item.revision;
              return (
                <Row
                  key={item.revision}
                  item={item}
                  isOpen={isOpen}
                  toggle={() => (opened.value = isOpen ? null : item.revision)}
                />
              );
            })}
          </tbody>
        </table>
        {page.value !== null && items.length === 0 && (
          <p class="empty muted">
            {revision === 0 ? 'This stream has no values.' : 'The log no longer has the values of this stream.'}
          </p>
        )}
      </section>
    </div>
  );
}

function Row({ item, isOpen, toggle }: { readonly item: Item; readonly isOpen: boolean; readonly toggle: () => void }) {
  const value = { ...item, machine: 'log' };
  return (
    <>
      <tr class={isOpen ? 'open' : ''} onClick={toggle}>
        <th scope="row" class="number">
          <button type="button" class="plain" aria-expanded={isOpen}>
            {count(item.revision)}
          </button>
        </th>
        <td class="wide muted" title={item.time ?? ''}>
          {moment(item.time)}
        </td>
        <td>
          <Preview value={value} />
        </td>
        <td class="number wide">
          <a href={hrefTo(['log', '', String(item.instanceId)])}>{count(item.instanceId)}</a>
        </td>
      </tr>
      {isOpen && (
        <tr class="details">
          <td colspan={4}>
            <LongText text={textOf(value, 2)} />
          </td>
        </tr>
      )}
    </>
  );
}
