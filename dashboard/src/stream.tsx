// One stream, newest values first.
import { isPaxmeshError } from '@paxmesh/client/errors.js';
import { useSignal } from '@preact/signals';
import { hrefTo } from './address.js';
import { status } from './cluster.js';
import { count, moment } from './format.js';
import { holderOf } from './health.js';
import { Metadata, Preview, textOf, type Value } from './log-values.js';
import { LongText } from './long-text.js';
import { usePolled } from './polled.js';
import { getValues, group, inGroup } from './server.js';
import { type Named, readItems } from './state/named-list.js';

interface Item extends Pick<Value, 'index' | 'encoding' | 'value' | 'metadata'> {
  readonly revision: number;
  readonly instanceId: number;
  readonly time: string | null;
}

interface Page {
  readonly items: readonly Item[];
  readonly revision: number;
}

interface View extends Page {
  /** The first revision that can be read. */
  readonly earliest: number;
  readonly isDeleted: boolean;
}

const PAGE = 50;
const POLL_MS = 1000;

/** Finds the earliest value first, because a page that begins before it is refused. */
async function readView(name: string, wanted: number | null): Promise<View> {
  const read = (from: number | string, limit: number) => {
    const query = new URLSearchParams({ name, from: String(from), limit: String(limit), read: 'local' });
    return getValues<Page>(inGroup(`/streams?${query}`));
  };
  const { items, revision } = await read('earliest', 1).catch(async (error: unknown) => {
    if (!isPaxmeshError(error, 'instance-lost')) throw error;
    // A lost first value must not hide the newest ones.
    return { ...(await read('now', 1)), items: [{ revision: Number(error.details['revision']) }] };
  });
  const earliest = items[0]?.revision;
  if (earliest !== undefined)
    return { ...(await read(Math.max(earliest, wanted ?? revision + 1 - PAGE), PAGE)), earliest, isDeleted: false };
  const [listed] = (await readItems<Named>('/streams', name, 1)).items;
  return { items: [], revision, earliest: revision + 1, isDeleted: revision > 0 && listed?.name !== name };
}

export function StreamView({ name }: { readonly name: string }) {
  /** The first revision to show, or null for the newest values. */
  const first = useSignal<number | null>(null);
  const opened = useSignal<number | null>(null);
  const { value: page, failure } = usePolled(POLL_MS, () => readView(name, first.value));
  const { items = [], revision = 0, earliest = 1, isDeleted = false } = page.value ?? {};
  const total = revision + 1 - earliest;
  const holder = holderOf(group.value);
  const oldest = items[0]?.revision ?? earliest;
  const next = oldest + items.length;
  return (
    <div class="log">
      <div class="bar stream">
        <h2>{name}</h2>
        {isDeleted && <span class="tag error">deleted</span>}
        {total > 0 && <span>{total === 1 ? '1 value' : `${count(total)} values`}</span>}
        <button
          type="button"
          class="end"
          disabled={first.value === null}
          onClick={() => (first.value = next + PAGE > revision ? null : next)}
        >
          Newer
        </button>
        <button
          type="button"
          disabled={oldest === earliest}
          onClick={() => (first.value = Math.max(earliest, oldest - PAGE))}
        >
          Older
        </button>
      </div>
      {holder?.name === name && (
        <p class="muted">
          <i class="dot fair" /> This stream {holder.text}
        </p>
      )}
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
            {revision === 0
              ? 'This stream has no values.'
              : isDeleted
                ? `This stream was deleted at revision ${count(revision)}.`
                : `All values up to revision ${count(revision)} were deleted or trimmed.`}
          </p>
        )}
        {items.length > 0 && oldest === earliest && earliest > 1 && (
          <p class="note muted">The values below revision {count(earliest)} were deleted or trimmed.</p>
        )}
      </section>
    </div>
  );
}

function Row({ item, isOpen, toggle }: { readonly item: Item; readonly isOpen: boolean; readonly toggle: () => void }) {
  const value = { ...item, machine: 'log' };
  const instance = count(item.instanceId);
  const isInLog = item.instanceId >= (status.value?.firstKept ?? 0);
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
          {isInLog ? <a href={hrefTo(['log', '', String(item.instanceId)])}>{instance}</a> : instance}
        </td>
      </tr>
      {isOpen && (
        <tr class="details">
          <td colspan={4}>
            <LongText text={textOf(value, 2)} />
            <Metadata value={value} />
          </td>
        </tr>
      )}
    </>
  );
}
