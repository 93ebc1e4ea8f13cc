// Reads the values of the log. Only this file knows what the commands of the built-in machines look like.
import { writeJson } from '@paxmesh/client/stringify-json.js';
import type { InstancePage } from '#schemas/instance.js';
import { hrefOfStream } from './address.js';
import { status } from './cluster.js';
import { count, shortened } from './format.js';
import { LongText } from './long-text.js';
import { OWN_KEY } from './pause-meter.js';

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
      (change) =>
        isRenewal(change) || isAppend(change) || isSave(change) || (change.table === 'kv' && change.row === OWN_KEY),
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

/** Returns everything that the page shows of a value, for a search. */
export function searchedText(value: Value): string {
  const { machine, stream, metadata, reason, detail } = value;
  const changes = changesIn(value)?.map(detailOf) ?? [];
  return [machine, stream, textOf(value), JSON.stringify(metadata), refusalOf(value), reason, detail, ...changes].join(
    '\n',
  );
}

export function ValueText({ value, charsMax = PREVIEW_CHARS }: { readonly value: Value; readonly charsMax?: number }) {
  return value.deleted ? <span class="tag error">deleted</span> : <code>{shortened(textOf(value), charsMax)}</code>;
}

/** Returns one word for a command that wasn't applied, or null. */
export function refusalOf({ applied, reason }: Value): 'failed' | 'rejected' | 'refused' | null {
  if (applied !== false) return null;
  if (reason === 'machine-failed' || reason === 'too-much-work') return 'failed';
  return reason === 'command-rejected' ? 'rejected' : 'refused';
}

export function RefusalTag({ value }: { readonly value: Value }) {
  const refusal = refusalOf(value);
  return refusal === null ? null : <span class={`tag ${refusal === 'failed' ? 'error' : 'fair'}`}>{refusal}</span>;
}

/** Says why a command wasn't applied, and what that means for the state. */
export function Refusal({ value }: { readonly value: Value }) {
  const { applied, reason, detail } = value;
  if (applied !== false) return null;
  // Only a low-level machine fails without a message in the log, and nothing undoes what it has done until then.
  const isHalfway = reason === 'machine-failed' && detail === undefined;
  return (
    <p class="refusal">
      <RefusalTag value={value} /> <b>{detail ?? reason}</b>{' '}
      <span class="muted">
        {isHalfway ? 'It might have changed the state before it threw.' : 'It had no effect.'}
        {reason === 'machine-failed' && " The error is in the node's log, under machine-failed."}
      </span>
    </p>
  );
}

/** Shows the rows that a command of a built-in machine has changed, and the text of any other value. */
export function Preview({ value }: { readonly value: Value }) {
  const changes = changesIn(value);
  if (value.applied === false) {
    const why = value.detail ?? value.reason ?? '';
    return (
      <>
        <RefusalTag value={value} /> {changes === null && <ValueText value={value} />}{' '}
        <span class="muted">{shortened(why, PREVIEW_CHARS)}</span>
      </>
    );
  }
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
      {names.size > NAMES_MAX && <span class="muted">and {count(names.size - NAMES_MAX)} more </span>}
      <code class="muted">{shortened(detailOf(first), PREVIEW_CHARS)}</code>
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
