// The tables of all machines in a group. Nothing here knows an app's code, so a node stores, compares and backs up the rows of a
// machine that it lacks.
//
//   kind             one row for each
//   machine          machine: its version, and the numbers of the tables below
//   machine-table    table of a machine. Removing this row drops the whole table, whatever its size
//   @shop.1          field of the state, entry of a Map or a Set in a field, or shared object
//   @shop!2          timer
//
// A field refers to the table of its Map by number, so clearing, replacing or renaming a Map of a million entries changes two or
// three rows, and a migration can fill new tables for as long as it takes, and switch to them with one small command.
//
// A machine never uses a number twice. A table is only dropped when the removal of its row is final, so a later command in the same
// value would otherwise compute its changes from rows that no node has when it applies them.
import type { Millis } from '../../../core/ids.js';
import type { Process, Rewrite, RewriteFailure } from '../../../state/app-machines.js';
import { RowFormat } from '../../../state/tables/row-format.js';
import { RowListeners } from '../../../state/tables/row-listeners.js';
import { Table } from '../../../state/tables/table.js';
import type { Tables } from '../../../state/tables/tables.js';
import { ROWS, type Row, RowTable } from './row-table.js';
import { TIMERS, TimerTable } from './timer-table.js';

/** Where a machine's state is. */
export interface Layout {
  /** The version of the definition that the state belongs to, or 0 while the machine has no rows. */
  readonly version: number;
  /** Whether the state is something else than a plain object. It's then the only field, with the name WHOLE. */
  readonly isWhole: boolean;
  /** The fields of `initial` that the state has been given. Each is only added once, so that `apply` can delete it. */
  readonly declared: readonly string[];
  /** The numbers of its tables. */
  readonly fields: number;
  readonly shared: number;
  readonly timers: number;
  readonly lastTable: number;
}

export interface Head extends Layout {
  readonly name: string;
  readonly rewrite: RunningRewrite | null;
  readonly failure: RewriteFailure | null;
}

export interface RunningRewrite extends Rewrite, Process {
  /** It has failed if its runner sends nothing until then. */
  readonly untilMs: Millis;
  /** The last table number before it began. Those after it are its own. */
  readonly afterTable: number;
}

/** What a command has changed in a machine, in the form in which the real tables get it. */
export interface Changes {
  readonly writes: readonly (readonly [table: number, name: string, row: Row | undefined])[];
  /** The numbers of the tables that it has added and removed. */
  readonly added: readonly number[];
  readonly removed: readonly number[];
  readonly layout: Head;
}

export const WHOLE = '.';

const NO_HEAD: Head = {
  ...{ name: '', version: 0, isWhole: false, declared: [], fields: 0, shared: 0, timers: 0, lastTable: 0 },
  ...{ rewrite: null, failure: null },
};

const SEEN_BY_QUERIES = ['version', 'isWhole', 'declared', 'fields', 'shared'] as const;

const HEADS = {
  kind: 'machine',
  format: new RowFormat<Head>(
    {},
    {
      ...{ version: null, isWhole: null, declared: null, fields: null, shared: null, timers: null, lastTable: null },
      ...{ rewrite: null, failure: null },
    },
  ),
  blank: NO_HEAD,
  nameIn: 'name',
} as const;

const DIRECTORY = {
  kind: 'machine-table',
  format: new RowFormat<{ readonly exists: boolean }>({}, { exists: null }),
  blank: { exists: false },
  /** This includes the empty table. */
  rowBytes: 1500,
};

const KIND = /^@[a-z][a-z0-9-]*([.!])\d+$/;

export function rowsKind(machine: string, id: number): string {
  return `@${machine}.${id}`;
}

export function timersKind(machine: string, id: number): string {
  return `@${machine}!${id}`;
}

export class Catalog {
  /** All heads, including tentative changes. */
  readonly heads = new Map<string, Head>();
  /** The watches of queries, by the topics of row-table.ts, and by the name of a machine for its layout. */
  readonly watches = new RowListeners();
  readonly #heads: Table<Head>;
  readonly #directory: Table<{ readonly exists: boolean }>;
  /** The kinds in the directory, including tentative changes. */
  readonly #registered = new Set<string>();
  readonly #tables: Tables;
  /** By kind. A table only gets an object with its first row. */
  readonly #opened = new Map<string, RowTable | TimerTable>();

  constructor(tables: Tables) {
    this.#tables = tables;
    this.#heads = new Table<Head>(tables, {
      ...HEADS,
      onChange: (_, next, name) => void (next === undefined ? this.heads.delete(name) : this.heads.set(name, next)),
      onCommit: (former, next, name) => {
        if (SEEN_BY_QUERIES.some((member) => former?.[member] !== next?.[member])) this.watches.notify(name);
      },
    });
    this.#directory = new Table(tables, {
      ...DIRECTORY,
      ownedBytes: (kind) => this.#opened.get(kind)?.table.bytes ?? 0,
      onChange: (_, next, kind) =>
        void (next === undefined ? this.#registered.delete(kind) : this.#registered.add(kind)),
      onCommit: (_, next, kind) => {
        if (next === undefined && this.#opened.delete(kind)) tables.drop(kind);
      },
    });
    tables.family = {
      formatOf: (kind) => ({ '.': ROWS.format, '!': TIMERS.format })[KIND.exec(kind)?.[1] ?? ''],
      create: (kind) => this.#open(kind).table,
    };
  }

  headOf(machine: string): Head {
    return this.heads.get(machine) ?? { ...NO_HEAD, name: machine };
  }

  /** Returns undefined for a table that has never had a row. It changes nothing, so it can be interrupted. */
  find(machine: string, id: number): RowTable | undefined {
    return this.#opened.get(rowsKind(machine, id)) as RowTable | undefined;
  }

  findTimers(machine: string): TimerTable | undefined {
    const id = this.heads.get(machine)?.timers;
    return id === undefined ? undefined : (this.#opened.get(timersKind(machine, id)) as TimerTable | undefined);
  }

  /** Returns the number of a machine's rows and timers. */
  rowCount(machine: string): number {
    return this.#kindsOf(machine).reduce((sum, kind) => sum + (this.#opened.get(kind)?.table.size ?? 0), 0);
  }

  /** Returns the memory of a machine's rows and timers. */
  bytesOf(machine: string): number {
    return this.#kindsOf(machine).reduce((sum, kind) => sum + (this.#opened.get(kind)?.table.bytes ?? 0), 0);
  }

  #kindsOf(machine: string): readonly string[] {
    return [...this.#registered].filter((kind) => kind.startsWith(`@${machine}.`) || kind.startsWith(`@${machine}!`));
  }

  // Only commands can call the rest.

  /** `written` is called for each row that is set. */
  commit({ writes, added, removed, layout }: Changes, written?: (table: number, row: Row) => void): void {
    const { name: machine } = layout;
    if (!this.heads.get(machine)?.version) {
      for (const id of [layout.fields, layout.shared]) this.register(rowsKind(machine, id));
      this.register(timersKind(machine, layout.timers));
    }
    const isRemoved = removed.length === 0 ? undefined : new Set(removed);
    for (const [id, name, row] of writes) {
      if (isRemoved?.has(id)) continue;
      this.rows(machine, id).table.set(name, row);
      if (row !== undefined) written?.(id, row);
    }
    for (const id of added) this.register(rowsKind(machine, id));
    for (const id of removed) this.drop(rowsKind(machine, id));
    if (layout !== this.heads.get(machine)) this.setHead(layout);
  }

  /** Its head stays, as that of a machine without rows, so that a later machine with this name uses new numbers. */
  dropMachine(machine: string): void {
    for (const kind of this.#kindsOf(machine)) this.drop(kind);
    this.setHead({ ...NO_HEAD, name: machine, lastTable: this.headOf(machine).lastTable });
  }

  setHead(head: Head): void {
    this.#heads.set(head.name, head);
  }

  rows(machine: string, id: number): RowTable {
    return this.#open(rowsKind(machine, id)) as RowTable;
  }

  timers(machine: string, id: number): TimerTable {
    return this.#open(timersKind(machine, id)) as TimerTable;
  }

  /** Must be called by the first command that writes to a table, unless it has the number of an existing one. */
  register(kind: string): void {
    if (this.#directory.get(kind) === undefined) this.#directory.set(kind, { exists: true });
  }

  /** The command must not write to the table, because that would create it again. */
  drop(kind: string): void {
    this.#directory.set(kind, undefined);
  }

  #open(kind: string): RowTable | TimerTable {
    let opened = this.#opened.get(kind);
    if (opened === undefined) {
      opened = kind.includes('!') ? new TimerTable(this.#tables, kind) : new RowTable(this.#tables, kind, this.watches);
      this.#opened.set(kind, opened);
    }
    return opened;
  }
}
