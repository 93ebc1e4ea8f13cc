// The table of shared objects. Its rows are members of the objects that apps read, whose names have an order. Undoing a
// change could alter that order, so a command's changes lie above the state until the log has them.

import { REMOVED, type RowChanges, type StoredTable, type Tables } from 'paxmesh/feature';
import { namesPath, type Path, parentOf } from './paths.js';
import { type Json, type Members, SharedRows } from './rows.js';

interface SharedRow {
  readonly value: Json;
  /** The member was deleted before, so its name comes last. */
  readonly isLast?: boolean;
}

/** A member that a command has deleted. */
const DELETED: SharedRow = { value: null };

export class SharedTable implements StoredTable<SharedRow> {
  readonly kind = 'shared';
  readonly owner = '';
  readonly #tables: Tables;
  readonly #rows = new SharedRows();
  /** What the commands of the next value change. */
  readonly #pending = new Map<Path, SharedRow>();
  /** Called for each change that is final, with the paths that have another value now. */
  readonly #rowSet: (paths: readonly Path[]) => void;

  constructor(tables: Tables, rowSet: (paths: readonly Path[]) => void) {
    this.#tables = tables;
    this.#rowSet = rowSet;
    tables.add(this);
  }

  get bytes(): number {
    return this.#rows.bytes;
  }

  /** Equal for equal objects. */
  get checksum(): number {
    return this.#rows.checksum;
  }

  /** All objects by name. Must not be changed. */
  get root(): Members {
    return this.#rows.root;
  }

  /** Returns the present value, without the changes of commands that are not chosen yet. */
  get(path: Path): Json | undefined {
    return this.#rows.get(path);
  }

  /** Returns the approximate memory of a value in the table. */
  bytesOf(value: Json): number {
    return this.#rows.bytesOf(value);
  }

  /** Returns whether a member can have this path: its object exists, and an element of an array has a number. */
  hasPlace(path: Path): boolean {
    return this.#rows.hasPlace(path) || this.#pending.has(parentOf(path));
  }

  /** The paths that the next value changes. */
  get pending(): Iterable<Path> {
    return this.#pending.keys();
  }

  /** Returns the paths that have another value if this member is set or deleted. */
  changedBy(path: Path, isDeleted: boolean): readonly Path[] {
    const isPresent = this.#rows.get(path) !== undefined;
    if (isDeleted && !isPresent) return [];
    return isPresent && !isDeleted ? [path] : [path, namesPath(parentOf(path))];
  }

  set(path: Path, value: Json | undefined): void {
    this.#tables.work.spend();
    const former = this.#pending.get(path);
    this.#tables.changed(this, path, null, former);
    const isLast = former === DELETED || former?.isLast === true;
    this.#pending.set(path, value === undefined ? DELETED : { value, isLast });
  }

  undo(path: Path, _place: unknown, former: SharedRow | undefined): void {
    if (former === undefined) this.#pending.delete(path);
    else this.#pending.set(path, former);
  }

  written(path: Path): RowChanges | null {
    const row = this.#pending.get(path);
    if (row === undefined) return null;
    if (row === DELETED) return REMOVED;
    return row.isLast ? [row.value, 1] : [row.value];
  }

  read(_path: Path, _former: SharedRow | undefined, changes: RowChanges): SharedRow {
    return changes === REMOVED ? DELETED : { value: changes[0] as Json };
  }

  isPresent(path: Path, row: SharedRow | undefined): boolean {
    const pending = this.#pending.get(path);
    if (row === DELETED || pending === DELETED) return row === pending;
    return JSON.stringify(pending?.value) === JSON.stringify(row?.value);
  }

  setRow(path: Path, changes: RowChanges): void {
    // An earlier change of the same update may have removed the object around it.
    if (!this.#rows.hasPlace(path)) return;
    const { bytes, checksum } = this.#rows;
    // Its name comes last from now on, as if another update had deleted it.
    if (changes !== REMOVED && changes[1] === 1) this.#rows.delete(path);
    const paths = this.changedBy(path, changes === REMOVED);
    if (changes === REMOVED) this.#rows.delete(path);
    else this.#rows.set(path, changes[0] as Json);
    this.#tables.rowSet(this.#rows.bytes - bytes, this.#rows.checksum - checksum);
    this.#rowSet(paths);
  }

  finish(): void {
    this.#rows.finish();
  }

  /** Captures all rows immediately. They can be read while others change. */
  captured(): Iterable<readonly [Path, RowChanges]> {
    const rows = this.#rows.capture();
    return (function* () {
      for (const [path, value] of rows) yield [path, [value]] as const;
    })();
  }
}
