// The indexes that this node's code names for one machine: serves their lookups, and says when they're worth updating.
//
// A lookup only does a bounded amount of catching up, because it runs under the time limit of its function. If the index is further
// behind, as during its first build, the lookup ends its function with `session.waitsForIndex`. The engine then runs the function
// again when the index is ready (engine/group/index-updates.ts). The same happens if `keyOf` throws or hangs on a stale row, so that
// the update finds that row, and the next lookup can name it.
import type { Bounds } from '../../../../packages/client/src/define-index.js';
import type { Millis } from '../../../core/ids.js';
import type { AppIndexes } from '../../../state/app-machines.js';
import { WrongReturn } from '../../../state/state-machine.js';
import type { Collection } from '../objects/collection.js';
import type { Session } from '../objects/session.js';
import type { Catalog } from '../rows/catalog.js';
import type { RowTable } from '../rows/row-table.js';
import { tableTagOf } from '../rows/stored-value.js';
import type { Rules } from '../rules.js';
import { Attempts, type Interrupter, runLimited } from '../time-limit.js';
import { ChangedEntries } from './changed-entries.js';
import { indexFailure, type KeyOf, placeOfField } from './keys.js';
import { type Keyed, type Pending, RowIndex } from './row-index.js';

/** A lookup without an index sorts the whole Map. */
const LARGE_MAP_SIZE = 1000;
/** An update needs a time limit, which costs as much as the keys of about this many rows. */
const WORTH_UPDATE_ROWS = 128;
/** A lookup waits if more rows than this are stale. */
const STALE_ROWS_MAX = 512;
const SLICE_ROWS = 1000;
const SLICE_MS: Millis = 3;

/** What the indexes use of their MachineHost. */
interface Host {
  readonly name: string;
  readonly catalog: Catalog;
  readonly running: Rules | undefined;
  readonly interrupter: Interrupter;
  warn(subject: string | null, name: string, detail: string): void;
}

interface Kept {
  readonly index: RowIndex;
  readonly field: string;
  /** How many keys of stale rows lookups have computed since the last update. */
  repeated: number;
  isAwaited: boolean;
  /** The row on which an update was interrupted. It gets longer attempts, alone. */
  slow?: { readonly name: string; readonly attempts: Attempts } | undefined;
}

export class MachineIndexes implements AppIndexes {
  readonly #host: Host;
  readonly #now: () => Millis;
  #kept: readonly Kept[] = [];
  #hasWaitingCommand = false;
  #hasMemory = true;

  constructor(host: Host, now: () => Millis) {
    this.#host = host;
    this.#now = now;
  }

  get bytes(): number {
    return this.#kept.reduce((sum, { index }) => sum + index.bytes, 0);
  }

  get isAwaited(): boolean {
    return this.#kept.some(({ isAwaited }) => isAwaited);
  }

  get holdsCommands(): boolean {
    return this.#hasWaitingCommand && this.isAwaited;
  }

  get failedFields(): readonly string[] {
    return [...new Set(this.#kept.flatMap(({ field, index }) => (index.failure === null ? [] : field)))];
  }

  /** Called when a command has ended with `waitsForIndex`. */
  commandWaits(): void {
    this.#hasWaitingCommand = true;
  }

  /** Returns the keys of the Map's entries within the bounds, or undefined if the caller must scan it. Throws IndexFailed. */
  lookup(collection: Collection, keyOf: KeyOf, bounds: Bounds): unknown[] | undefined {
    const { overlay } = collection;
    const session = collection.owner as Session;
    const field = session.opened.get(collection) as string;
    session.mustBeOpen();
    if (!this.#host.running?.indexes.get(field)?.some((index) => index.keyOf === keyOf)) {
      const detail = `a lookup has sorted all ${overlay.size} entries of ${placeOfField(field)}; name its index in indexes`;
      if (overlay.size > LARGE_MAP_SIZE) this.#host.warn(`index ${field}`, 'missing-index', detail);
      return undefined;
    }
    overlay.sorted ??= new Map();
    const entries = (overlay.sorted.get(keyOf) as ChangedEntries | undefined) ?? this.#open(collection, field, keyOf);
    overlay.sorted.set(keyOf, entries);
    const found = entries.find(collection, bounds);
    if (entries.index === undefined) session.reads?.addTable(overlay.id, 'values');
    else session.reads?.addRange(entries.index, bounds, found.length === bounds.limit ? found.at(-1)?.key : undefined);
    return found.map(({ row }) => session.keyOf(row.name));
  }

  #open(collection: Collection, field: string, keyOf: KeyOf): ChangedEntries {
    const { base } = collection.overlay;
    const session = collection.owner as Session;
    // A table without final rows only has those of one value, and no update would ever see them.
    const kept = base === undefined || base.table.bytes === 0 ? undefined : this.#keep(base, field, keyOf);
    const isReady = kept?.index.isBuilt === true && kept.index.stale.size <= STALE_ROWS_MAX;
    if (kept === undefined || (!session.canWait && !isReady))
      return new ChangedEntries(collection, field, keyOf, undefined);
    const { index } = kept;
    if (index.failure !== null) throw index.failure;
    if (!index.isBuilt && !this.#hasMemory)
      throw new WrongReturn(
        `an index of ${placeOfField(field)} doesn't fit into memory; give the nodes more, or remove it`,
      );
    if (!session.canWait) return new ChangedEntries(collection, field, keyOf, index);
    // Both stay set if this throws or is interrupted.
    const [wasAwaited, wasWaiting] = [kept.isAwaited, session.waitsForIndex];
    kept.isAwaited = session.waitsForIndex = true;
    if (!isReady) throw new Error('this function runs again when its index is ready');
    const entries = new ChangedEntries(collection, field, keyOf, index);
    [kept.isAwaited, session.waitsForIndex] = [wasAwaited, wasWaiting];
    kept.repeated += index.stale.size;
    return entries;
  }

  #keep(table: RowTable, field: string, keyOf: KeyOf): Kept {
    const { catalog, name } = this.#host;
    const { shared } = catalog.headOf(name);
    const known = this.#kept.find(
      ({ index }) => index.table === table && index.keyOf === keyOf && index.sharedId === shared,
    );
    if (known !== undefined) return known;
    const index = new RowIndex(table, keyOf, shared, () => catalog.find(name, shared));
    const kept = { index, field, repeated: 0, isAwaited: false };
    table.listeners.add(index.touch);
    this.#kept = [...this.#kept, kept];
    return kept;
  }

  update(hasMemory: boolean): boolean {
    if (this.#kept.length === 0 && !this.#host.running?.indexes.size) return false;
    this.#hasMemory = hasMemory;
    this.#dropUnnamed();
    for (const kept of this.#kept) if (!this.#hasWork(kept)) kept.isAwaited = false;
    this.#hasWaitingCommand &&= this.isAwaited;
    // A first build takes long, so the indexes that are in use go first.
    const due = this.#kept.filter((kept) => this.#isDue(kept));
    const next = due.find(({ index }) => index.isBuilt) ?? due.find(({ isAwaited }) => isAwaited) ?? due[0];
    if (next !== undefined && !next.index.finishBuild()) this.#updateSlice(next);
    return next !== undefined;
  }

  /** Also adds those that are new, after a deploy, a migration or a command that has replaced a Map. */
  #dropUnnamed(): void {
    const { catalog, name, running } = this.#host;
    const fields = catalog.find(name, catalog.headOf(name).fields);
    const named: Kept[] = [];
    for (const [field, indexes] of running?.indexes ?? []) {
      const tag = tableTagOf(fields?.table.peek(field)?.value);
      const table = tag?.$ === 'MapRows' ? catalog.find(name, tag.v) : undefined;
      if (table !== undefined) for (const { keyOf } of indexes) named.push(this.#keep(table, field, keyOf));
    }
    for (const kept of this.#kept) if (!named.includes(kept)) kept.index.close();
    this.#kept = this.#kept.filter((kept) => named.includes(kept));
  }

  #hasWork({ index }: Kept): boolean {
    return index.failure === null && (index.isBuilt ? index.stale.size > 0 : this.#hasMemory);
  }

  #isDue(kept: Kept): boolean {
    const { index, isAwaited, repeated, slow } = kept;
    const isUrgent = !index.isBuilt || index.isWatched || isAwaited || slow !== undefined;
    return this.#hasWork(kept) && (isUrgent || index.stale.size + repeated >= WORTH_UPDATE_ROWS);
  }

  #updateSlice(kept: Kept): void {
    const { index, field } = kept;
    const [results, until] = [[] as Keyed[], this.#now() + SLICE_MS];
    const [first] = index.pending();
    const slow = kept.slow?.name === first?.name ? kept.slow : undefined;
    let current: Pending | undefined;
    const run = (): void => {
      for (current of index.pending()) {
        const count = results.push(index.keyed(current));
        if (slow !== undefined || count === SLICE_ROWS || (count % 16 === 0 && this.#now() > until)) return;
      }
    };
    let failure: { readonly cause: unknown } | undefined;
    [kept.repeated, kept.slow] = [0, undefined];
    try {
      const interruption = runLimited(this.#host.interrupter, run, slow?.attempts.nextMs);
      if (interruption !== null && current !== undefined && results.at(-1)?.name !== current.name) {
        const attempts = slow?.attempts ?? new Attempts();
        attempts.interrupted(interruption);
        if (attempts.excess === null) kept.slow = { name: current.name, attempts };
        else failure = { cause: new WrongReturn(`keyOf ${attempts.excess}`) };
      }
    } catch (cause) {
      failure = { cause };
    }
    index.sortIn(results);
    if (failure === undefined || current === undefined) return;
    const error = indexFailure(field, current.name, failure.cause, '; repair that entry, or fix keyOf');
    index.fail(current, error);
    this.#host.warn(null, 'index-failed', error.detail);
  }
}
