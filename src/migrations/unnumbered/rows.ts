// Converts changes of rows. A change lists the members that differ from the former row, by number (state/tables/row-format.ts).
// Keys, locks and counters have kept their numbers, but streams and consumers haven't.
import type { InstanceId } from '../../core/ids.js';
import type { StreamValue } from '../../state/format/stream-values.js';
import { REMOVED, type RowChanges, type TableChanges } from '../../state/tables/tables.js';

/** The numbers in protocol 1 of a stream's members: revision, instances, created, firstInstance, first and expiresAtMs. */
const STREAM_MEMBERS = [0, 1, 3, 4, 5, 6];
/** The members of a stream in the unnumbered format that this file reads, and those that protocol 1 has added. */
const STREAM = { first: 4 };
const ADDED = { bytes: 2, mark: 7, cutAt: 8, partitionCount: 2 };
/** A consumer had one row: instance, handled, wallMs, etag and last, and then its filter. */
const PARTITION_MEMBERS = [0, 1, 2, 3, 4];
const FILTER_MEMBERS = [undefined, undefined, undefined, undefined, undefined, 0, 1];
/** Size of a value in a page, without its name and its bytes. */
const PLACED_BYTES = 16;

/** The tables that protocol 1 has, too. */
export const KEPT_KINDS: readonly string[] = ['numbers', 'kv', 'lock', 'place', 'stream', 'deleted-stream', 'consumer'];

/** What the log has shown of a stream so far. */
interface SeenStream {
  first: number;
  revision: number;
  bytes: number;
  mark: number;
  cutAt: InstanceId;
}

/**
 * Converts the rows of one group, and must see its kept log in order.
 *
 * In protocol 1, a stream's row also has the size of its live values, and says where it was last deleted or truncated. The
 * archive needs those to tell which values it may drop, and when. The old rows don't have them, so they're derived from the log.
 * That's enough, because they only concern values that are still in it.
 */
export class RowConverter {
  readonly #streams = new Map<string, SeenStream>();

  /** Must be called with the stream values and the changes of each command, before its rows are converted. */
  observe(instance: InstanceId, values: readonly StreamValue[], streamRows: Iterable<NamedChanges>): void {
    for (const value of values) this.#appended(instance, value);
    const appended = new Set(values.map(({ stream }) => stream));
    for (const [name, changes] of streamRows) {
      const first = memberIn(changes, STREAM.first) as number | undefined;
      const seen = this.#streams.get(name);
      // Without a value, only a truncation changes the first revision.
      if (first === undefined || seen === undefined || appended.has(name)) continue;
      const [live, formerLive] = [seen.revision + 1 - Math.max(first, seen.first), seen.revision + 1 - seen.first];
      seen.bytes = Math.ceil((seen.bytes * live) / Math.max(1, formerLive));
      seen.first = Math.max(first, seen.first);
      seen.cutAt = instance;
    }
  }

  #appended(instance: InstanceId, { stream, revision, bytes, deleted }: StreamValue): void {
    const former = revision === 1 ? undefined : this.#streams.get(stream);
    const seen = former ?? { first: revision, revision, bytes: 0, mark: 0, cutAt: 0 };
    if (deleted) Object.assign(seen, { first: revision + 1, bytes: 0, mark: revision, cutAt: instance });
    seen.revision = revision;
    seen.bytes += PLACED_BYTES + stream.length + bytes.length;
    this.#streams.set(stream, seen);
  }

  /** Returns the same changes in protocol 1. `kind` must be one of KEPT_KINDS. */
  convert(kind: string, rows: readonly NamedChanges[]): readonly TableChanges[] {
    const table = (name: string, change: (changes: readonly unknown[], row: string) => RowChanges, suffix = '') => {
      const pairs = rows.flatMap(([row, changes]) => [
        row + suffix,
        changes === REMOVED ? REMOVED : change(changes, row),
      ]);
      return [name, ...pairs] as const;
    };
    if (kind === 'consumer') {
      return [
        table(kind, (changes) => [...renumbered(changes, FILTER_MEMBERS), ADDED.partitionCount, 1]),
        table('consumerPartition', (changes) => renumbered(changes, PARTITION_MEMBERS), '/0'),
      ];
    }
    if (kind !== 'stream' && kind !== 'deleted-stream') return [table(kind, (changes) => changes)];
    return [
      table(kind, (changes, name) => {
        const { bytes = 0, mark = 0, cutAt = 0 } = this.#streams.get(name) ?? {};
        return [...renumbered(changes, STREAM_MEMBERS), ADDED.bytes, bytes, ADDED.mark, mark, ADDED.cutAt, cutAt];
      }),
    ];
  }
}

export type NamedChanges = readonly [name: string, changes: RowChanges];

/** Splits the alternating names and changes of a table. */
export function namedChangesOf(rows: readonly unknown[]): readonly NamedChanges[] {
  return Array.from({ length: rows.length / 2 }, (_, at) => [rows[2 * at] as string, rows[2 * at + 1] as RowChanges]);
}

/** Returns the new value of a member, or undefined if it hasn't changed. It must not be a long string. */
export function memberIn(changes: RowChanges, member: number): unknown {
  if (changes === REMOVED) return undefined;
  const at = changes.findIndex((each, index) => index % 2 === 0 && each === member);
  return at < 0 ? undefined : changes[at + 1];
}

/** Gives each member the number that `numbers` has at its old one, and leaves out those that get none. */
function renumbered(changes: readonly unknown[], numbers: readonly (number | undefined)[]): readonly unknown[] {
  return changes.flatMap((member, at) => {
    const number = at % 2 === 0 ? numbers[member as number] : undefined;
    return number === undefined ? [] : [number, changes[at + 1]];
  });
}
