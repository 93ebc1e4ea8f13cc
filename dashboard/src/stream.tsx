// One stream, newest values first.
import { isPaxmeshError } from '@paxmesh/client/errors.js';
import { useSignal } from '@preact/signals';
import { streamWarning } from '#health';
import { hrefTo, parameter } from './address.js';
import { status } from './cluster.js';
import { count, moment } from './format.js';
import { List } from './list.js';
import { Metadata, Preview, textOf, type Value } from './log-values.js';
import { LongText } from './long-text.js';
import { usePolled } from './polled.js';
import { getValues, inGroup } from './server.js';
import { type Named, readItems } from './state/named-list.js';
import { Explanation } from './warnings.js';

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

/** The first revision to show, or '' for the newest values. */
const from = parameter('from');

/** Finds the earliest value first, because a page that begins before it is refused. */
async function readView(name: string, wanted: number | null): Promise<View> {
  const read = (start: number | string, limit: number) => {
    const query = new URLSearchParams({ name, from: String(start), limit: String(limit), read: 'local' });
    return getValues<Page>(inGroup(`/streams?${query}`));
  };
  const { items, revision } = await read('earliest', 1).catch(async (error: unknown) => {
    if (!isPaxmeshError(error, 'instance-lost')) throw error;
    // A lost first value must not hide the newest ones.
    return { ...(await read('now', 1)), items: [{ revision: Number(error.details['revision']) }] };
  });
  const earliest = items[0]?.revision;
  if (earliest !== undefined)
    return {
      ...(await read(Math.max(earliest, Math.min(wanted ?? revision + 1 - PAGE, revision)), PAGE)),
      earliest,
      isDeleted: false,
    };
  const [listed] = (await readItems<Named>('/streams', name, 1)).items;
  return { items: [], revision, earliest: revision + 1, isDeleted: revision > 0 && listed?.name !== name };
}

export function StreamView({ name }: { readonly name: string }) {
  const opened = useSignal<number | null>(null);
  const page = usePolled(POLL_MS, () => readView(name, /^\d+$/.test(from.value) ? Number(from.value) : null));
  const { items = [], revision = 0, earliest = 1, isDeleted = false } = page.value.value ?? {};
  const total = revision + 1 - earliest;
  const warning = status.value?.heldBy === name ? streamWarning(status.value) : null;
  const oldest = items[0]?.revision ?? earliest;
  const next = oldest + items.length;
  const empty =
    revision === 0
      ? 'There is no stream with this name.'
      : isDeleted
        ? `This stream was deleted at revision ${count(revision)}.`
        : `All values up to revision ${count(revision)} were deleted or trimmed.`;
  const rest =
    items.length === 0 || (earliest === 1 && items.length === total) ? null : (
      <p class="note muted">
        These are revisions {count(oldest)} to {count(next - 1)}.
        {oldest === earliest &&
          earliest > 1 &&
          ` The values below revision ${count(earliest)} were deleted or trimmed.`}
      </p>
    );
  return (
    <div class="log">
      <div class="bar stream">
        <h2>{name}</h2>
        {isDeleted && <span class="tag error">deleted</span>}
        {total > 0 && <span>{total === 1 ? '1 value' : `${count(total)} values`}</span>}
        <button
          type="button"
          class="end"
          disabled={from.value === ''}
          onClick={() => (from.value = next + PAGE > revision ? '' : String(next))}
        >
          Newer
        </button>
        <button
          type="button"
          disabled={oldest === earliest}
          onClick={() => (from.value = String(Math.max(earliest, oldest - PAGE)))}
        >
          Older
        </button>
      </div>
      {warning !== null && (
        <div class="advice">
          <p>This is the oldest of the streams that are filling the store.</p>
          <Explanation warning={warning} />
        </div>
      )}
      <section class="panel flush" aria-label={`Stream ${name}`}>
        <List source={page} count={items.length} empty={empty} rest={rest}>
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
        </List>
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
