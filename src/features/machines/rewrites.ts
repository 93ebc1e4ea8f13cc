// The log's side of a rewrite, which replaces a machine's whole state with the result of `migrate`.
//
//   begin     names the process that computes the new state. From here on, the machine's commands and timers wait
//   write     adds rows to tables with new numbers, which nothing refers to yet. The last one also switches the head to them,
//             and drops the former tables
//   fail      drops the new tables. The same happens if the process sends nothing for a while
//
// So the former state is whole and in force until one small change replaces it, and readers never wait. Every command names the
// rewrite that it belongs to, because a process that was given up on can continue to send.
import type { InstanceId, Millis } from '../../core/ids.js';
import type { Process } from '../../state/app-machines.js';
import type { WriteContext } from '../../state/built-in-machine.js';
import type { Applied } from '../../state/state-machine.js';
import { type Catalog, type Head, type Layout, rowsKind } from './rows/catalog.js';
import type { Stored } from './rows/stored-value.js';
import { LIMIT_MS } from './time-limit.js';

export type NewRow = readonly [table: number, name: string, value: Stored, order: number, holders: number];

export interface WriteCommand {
  readonly op: 'write';
  readonly machine: string;
  readonly id: InstanceId;
  readonly rows?: readonly NewRow[];
  /** The numbers of new tables of rows, which may stay empty. */
  readonly tables?: readonly number[];
  readonly end?: { readonly layout: Layout; readonly dropped: readonly number[] };
}

export type RewriteCommand =
  | {
      readonly op: 'begin';
      readonly machine: string;
      readonly from: number;
      readonly version: number;
      readonly runner: Process;
    }
  | WriteCommand
  | { readonly op: 'fail'; readonly machine: string; readonly id: InstanceId; readonly reason: string };

const MIGRATE_MS_PER_ROW = 0.05;
/** A runner reports more often than this, except while `migrate` blocks it. */
const SILENCE_MS: Millis = 5000;
/** The first pause after a failure, which grows fourfold. A process often dies for other reasons, but an error will come again. */
const RETRY_MS = { crash: 5000, error: 60_000 };
const RETRY_MS_MAX: Millis = 3_600_000;
const OUTDATED: Applied = { rejected: 'the state of the machine has changed since', code: 'precondition-failed' };

export function migrateMsFor(rows: number): Millis {
  return Math.ceil(LIMIT_MS + rows * MIGRATE_MS_PER_ROW);
}

export class Rewrites {
  readonly #catalog: Catalog;

  constructor(catalog: Catalog) {
    this.#catalog = catalog;
  }

  get nextExpiryMs(): Millis | null {
    let first: Millis | null = null;
    for (const { rewrite } of this.#catalog.heads.values())
      if (rewrite !== null) first = Math.min(first ?? rewrite.untilMs, rewrite.untilMs);
    return first;
  }

  removeOverdue(timeMs: Millis): void {
    for (const head of [...this.#catalog.heads.values()]) {
      if (head.rewrite === null || head.rewrite.untilMs > timeMs) continue;
      this.#fail(head, `node ${head.rewrite.node} stopped while it computed the new state`, true, timeMs);
    }
  }

  run(command: RewriteCommand, { instance, timeMs }: WriteContext): Applied {
    const head = this.#catalog.headOf(command.machine);
    if (command.op === 'begin') {
      if (head.rewrite !== null || head.version !== command.from) return OUTDATED;
      const untilMs = timeMs + migrateMsFor(this.#catalog.rowCount(head.name)) + SILENCE_MS;
      const rewrite = {
        ...command.runner,
        id: instance,
        version: command.version,
        untilMs,
        afterTable: head.lastTable,
      };
      this.#catalog.setHead({ ...head, rewrite });
    } else if (head.rewrite?.id !== command.id) return OUTDATED;
    else if (command.op === 'fail') this.#fail(head, command.reason, false, timeMs);
    else this.#write({ ...head, rewrite: { ...head.rewrite, untilMs: timeMs + SILENCE_MS } }, command);
    return { result: null };
  }

  #write(head: Head, { rows = [], tables = [], end }: WriteCommand): void {
    const catalog = this.#catalog;
    let { name: machine, lastTable } = head;
    for (const id of tables) {
      catalog.register(rowsKind(machine, id));
      lastTable = Math.max(lastTable, id);
    }
    for (const [id, name, value, order, holders] of rows)
      catalog.rows(machine, id).table.set(name, { name, value, order, holders });
    if (end === undefined) return void catalog.setHead({ ...head, lastTable });
    for (const id of end.dropped) catalog.drop(rowsKind(machine, id));
    catalog.setHead({ ...end.layout, name: machine, rewrite: null, failure: null });
  }

  #fail(head: Head, reason: string, isCrash: boolean, timeMs: Millis): void {
    const { name, lastTable, failure } = head;
    const { node, epoch, version, afterTable } = head.rewrite as NonNullable<Head['rewrite']>;
    for (let id = afterTable + 1; id <= lastTable; id++) this.#catalog.drop(rowsKind(name, id));
    const count = failure?.version === version && failure.isCrash === isCrash ? failure.count + 1 : 1;
    const retryAtMs = timeMs + Math.min(RETRY_MS[isCrash ? 'crash' : 'error'] * 4 ** (count - 1), RETRY_MS_MAX);
    this.#catalog.setHead({
      ...head,
      rewrite: null,
      failure: { node, epoch, version, reason, count, isCrash, retryAtMs },
    });
  }
}
