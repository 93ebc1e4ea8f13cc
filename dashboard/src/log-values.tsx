// Reads the values of the log. Only this file knows what the commands of the built-in machines look like.
import type { InstancePage } from '#schemas/instance.js';
import { hrefTo } from './address.js';
import { status } from './cluster.js';
import { OWN_KEYS } from './pause-meter.js';

export type Value = InstancePage['items'][number]['values'][number];

/** A row that a command of a built-in machine has changed, with the members that are new. */
interface Change {
  readonly table: string;
  readonly queue?: string;
  readonly row: string;
  readonly removed?: true;
  readonly [member: string]: unknown;
}

const PREVIEW_CHARS = 160;
const NAMES_MAX = 3;
/** Tables that only help the machines. */
const HELPERS = ['numbers', 'package', 'counters', 'event'];
/** Members that a renewal changes. */
const RENEWED = ['table', 'queue', 'row', 'expiresAtMs', 'lockedUntil'];

/** Returns what a command of a built-in machine has changed, or null for other values. */
function changesIn({ machine, stream, value }: Value): readonly Change[] | null {
  const isOwn = machine === 'log' || stream !== undefined || status.value?.machines.includes(machine) === true;
  const { changes } = (isOwn ? {} : Object(value)) as { readonly changes?: readonly Change[] };
  if (changes === undefined) return null;
  const rows = changes.filter(({ table }) => !HELPERS.includes(table));
  // Adding a job also changes the counters of its queue.
  const others = rows.filter(({ table }) => table !== 'queue');
  return others.length > 0 ? others : rows;
}

function isRenewal({ removed, work = {}, ...members }: Change): boolean {
  const changed = Object.keys({ ...members, ...Object(work) });
  return removed !== true && changed.every((member) => RENEWED.includes(member));
}

/** The appended values are listed separately. */
function isAppend({ table, removed }: Change): boolean {
  return table === 'stream' && removed !== true;
}

/** Returns true for system commands, renewals, and values that the Live page writes. */
export function isRoutine(value: Value): boolean {
  if (value.machine.startsWith('$')) return true;
  const changes = value.applied === false ? null : changesIn(value);
  return changes?.every((change) => isRenewal(change) || isAppend(change) || change.row.startsWith(OWN_KEYS)) === true;
}

export function textOf({ encoding, value }: Value, indent?: number): string {
  return encoding === 'json' ? JSON.stringify(value, null, indent) : String(value);
}

export function StreamLink({ name }: { readonly name: string }) {
  return (
    <a href={hrefTo(['log', 'stream', name, 'values'])} onClick={(event) => event.stopPropagation()}>
      {name}
    </a>
  );
}

/** Shows the rows that a command of a built-in machine has changed, and the text of any other value. */
export function Preview({ value }: { readonly value: Value }) {
  const changes = changesIn(value);
  const [first] = changes ?? [];
  if (changes === null || first === undefined) {
    return (
      <>
        {value.stream !== undefined && (
          <b>
            <StreamLink name={value.stream} />{' '}
          </b>
        )}
        <code>{textOf(value).slice(0, PREVIEW_CHARS)}</code>
      </>
    );
  }
  const names = new Set(
    changes.map(({ queue, row }) => (queue === undefined ? row : `${queue.replace(/^bull:/, '')} ${row}`)),
  );
  return (
    <>
      <b>{[...names].slice(0, NAMES_MAX).join(', ')}</b>{' '}
      <code class="muted">{detailOf(first).slice(0, PREVIEW_CHARS)}</code>
    </>
  );
}

function detailOf(change: Change): string {
  if (change.removed === true) return 'removed';
  if (isRenewal(change)) return 'renewed';
  const { table: _, queue: __, row: ___, ...members } = change;
  const main =
    members['text'] ?? members['owner'] ?? members['data'] ?? members['value'] ?? members['state'] ?? members;
  return typeof main === 'string' ? main : JSON.stringify(main);
}
