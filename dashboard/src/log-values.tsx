// Reads the values of the log. Only this file knows what the commands of the built-in machines look like.
import { writeJson } from '@paxmesh/client/stringify-json.js';
import type { InstancePage } from '#schemas/instance.js';
import { hrefOfStream } from './address.js';
import { status } from './cluster.js';
import { count } from './format.js';
import { LongText } from './long-text.js';
import { OWN_KEYS } from './pause-meter.js';

export type Value = InstancePage['items'][number]['values'][number];

/** A row that a command of a built-in machine has changed, with the members that are new. */
interface Change {
  readonly table: string;
  readonly row: string;
  readonly removed?: true;
  readonly [member: string]: unknown;
}

const PREVIEW_CHARS = 160;
const NAMES_MAX = 3;
/** Tables that only help the machines. */
const HELPERS = ['numbers', 'deleted-stream'];
const PARTITION = 'consumerPartition';
/** Members that a renewal changes. */
const RENEWED = ['table', 'row', 'expiresAtMs'];

/** Returns what a command of a built-in machine has changed, or null for other values. */
function changesIn({ machine, stream, value }: Value): readonly Change[] | null {
  const isOwn = machine === 'log' || stream !== undefined || status.value?.machines.includes(machine) === true;
  const { changes } = (isOwn ? {} : Object(value)) as { readonly changes?: readonly Change[] };
  if (changes === undefined) return null;
  const rows = changes.filter(({ table }) => !HELPERS.includes(table));
  // A consumer's writes also save its position.
  const others = rows.filter(({ table }) => table !== PARTITION);
  return others.length > 0 ? others : rows;
}

function isRenewal({ removed, ...members }: Change): boolean {
  const changed = Object.keys(members);
  return removed !== true && changed.every((member) => RENEWED.includes(member));
}

/** Appended values and deletion marks are listed separately. */
function isAppend({ table, removed, revision }: Change): boolean {
  return table === 'stream' && (removed === true || revision !== undefined);
}

/** Creating or resetting a consumer also sets `startedAt`. */
function isSave({ table, removed, startedAt, failure }: Change): boolean {
  return table === PARTITION && removed !== true && startedAt === undefined && failure == null;
}

/** Returns true for system commands, renewals, saved positions, and values that the Live page writes. */
export function isInternal(value: Value): boolean {
  if (value.machine.startsWith('$')) return true;
  const changes = value.applied === false ? null : changesIn(value);
  return (
    changes?.every(
      (change) => isRenewal(change) || isAppend(change) || isSave(change) || change.row.startsWith(OWN_KEYS),
    ) === true
  );
}

export function textOf({ encoding, value, deleted }: Value, indent?: number): string {
  if (deleted) return 'deleted';
  return encoding === 'json' ? String(writeJson(value, indent)) : String(value);
}

export function StreamLink({ name }: { readonly name: string }) {
  return (
    <a href={hrefOfStream(name)} onClick={(event) => event.stopPropagation()}>
      {name}
    </a>
  );
}

export function ValueText({ value }: { readonly value: Value }) {
  return value.deleted ? <span class="tag error">deleted</span> : <code>{textOf(value).slice(0, PREVIEW_CHARS)}</code>;
}

/** Shows the rows that a command of a built-in machine has changed, and the text of any other value. */
export function Preview({ value }: { readonly value: Value }) {
  const changes = changesIn(value);
  if (changes?.length === 0 && value.applied === false)
    return <span class="muted">without effect: {value.reason}</span>;
  const [first] = changes ?? [];
  if (changes === null || first === undefined) {
    return (
      <>
        {value.stream !== undefined && (
          <b>
            <StreamLink name={value.stream} />{' '}
          </b>
        )}
        <ValueText value={value} />
      </>
    );
  }
  // The row of a partition is named after its consumer and its number.
  const names = new Set(changes.map(({ table, row }) => (table === PARTITION ? row.replace(/\/\d+$/, '') : row)));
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
  if (change.table === 'stream' && !isAppend(change) && 'first' in change)
    return `truncated below revision ${count(Number(change['first']))}`;
  if (change.table === 'consumer') return 'created';
  if (change.table === PARTITION) {
    if (change['failure'] != null) return `failed: ${Object(change['failure']).error}`;
    const verb = isSave(change) ? 'saved' : 'reset';
    return 'instance' in change ? `${verb} at instance ${count(Number(change['instance']))}` : verb;
  }
  const { table: _, row: __, ...members } = change;
  const main = members['text'] ?? members['owner'] ?? members;
  return typeof main === 'string' ? main : String(writeJson(main));
}

export function Metadata({ value: { metadata } }: { readonly value: Value }) {
  if (metadata === undefined) return null;
  return (
    <>
      <p class="muted">Metadata</p>
      <LongText text={JSON.stringify(metadata, null, 2)} />
    </>
  );
}
