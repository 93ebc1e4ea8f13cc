// The commands with which an admin changes a machine's rows: put, delete and drop. They need none of the app's code. Each makes its
// change in a Session, as `apply` would, so saving it keeps the tables of fields and the holders of shared objects right.
import { BadCommand } from '../../../base/checks.js';
import { PaxmeshError } from '../../../engine/errors.js';
import { type Applied, type Rejected, WrongReturn } from '../../../state/state-machine.js';
import { typeOf } from '../objects/encoder.js';
import { finish, save } from '../objects/save.js';
import { type Session, storedKeyOf } from '../objects/session.js';
import type { Catalog } from '../rows/catalog.js';
import type { Row } from '../rows/row-table.js';
import { type Entries, IN_SET, MachineRows } from './machine-rows.js';
import { Parser } from './parse.js';
import { etagOf, type Printed } from './print.js';

interface Change {
  readonly machine: string;
  readonly field: string;
  /** Keys and values have the form of print.ts. */
  readonly key?: unknown;
  readonly ifMatch?: string | undefined;
}

interface Put extends Change {
  readonly op: 'put';
  readonly value: unknown;
  readonly create?: boolean | undefined;
}

/** A step before a field is dropped. Its result is `after` for the next one, or null. */
interface Release {
  readonly op: 'release';
  readonly machine: string;
  readonly field: string;
  readonly after: number;
  readonly holdsMax: number;
}

export type RepairCommand =
  | Put
  | (Change & { readonly op: 'delete' })
  | { readonly op: 'drop'; readonly machine: string; readonly field?: string | undefined }
  | Release;

const OPS: ReadonlySet<string> = new Set(['put', 'delete', 'drop', 'release']);

export function isRepair(command: { readonly op: string }): command is RepairCommand {
  return OPS.has(command.op);
}

/** Runs on the proposer. A refused repair has changed no table. */
export function repair(catalog: Catalog, command: RepairCommand): Applied {
  try {
    const rows = new MachineRows(catalog, command.machine);
    // The rewrite would lose the change. This refusal doesn't use up the idempotency key, so clients retry.
    if (rows.head.rewrite !== null)
      throw new PaxmeshError('overloaded', `machine ${command.machine} is being migrated; retry when that has ended`);
    if (command.op === 'drop' && command.field === undefined) {
      catalog.dropMachine(command.machine);
      return { result: null };
    }
    const session = rows.session();
    const result = new Repair(rows, session).run(command);
    const tables = finish(save(session));
    catalog.commit({ ...tables, writes: session.writes, layout: session.overlays.layout });
    return { result };
  } catch (error) {
    if (error instanceof PaxmeshError)
      return { rejected: error.message, code: error.code as NonNullable<Rejected['code']> };
    if (!(error instanceof BadCommand || error instanceof WrongReturn)) throw error;
    return { rejected: error.message, code: 'invalid-request' };
  }
}

class Repair {
  readonly #rows: MachineRows;
  readonly #session: Session;

  constructor(rows: MachineRows, session: Session) {
    this.#rows = rows;
    this.#session = session;
  }

  run(command: RepairCommand): number | null {
    if (command.op === 'release') return this.#release(command);
    if (command.op === 'drop') this.#dropField(command.field as string);
    else if (command.op === 'delete') this.#delete(command);
    else if (command.key === undefined) this.#putField(command);
    else this.#putEntry(command);
    return null;
  }

  #putField(command: Put): void {
    const { field, create = false } = command;
    const { fields, head } = this.#rows;
    const mayBeNew = !head.isWhole && (create || head.declared.includes(field));
    const row = mayBeNew ? fields?.table.peek(field) : this.#rows.field(field, '; to add it, pass ?create=true');
    const entries = row && this.#rows.entriesOf(row);
    const value = this.#valueOf(command, row);
    // It's easy to forget the key, and that must not cost all entries.
    if (entries !== undefined && entries.size > 0 && typeOf(value) !== entries.type) {
      const advice = `name the key of an entry, or replace all of them with {"$":"${entries.type}","v":[…]}`;
      throw new BadCommand(`the field ${field} is a ${entries.type} with entries; ${advice}`);
    }
    if (head.isWhole && Object(value) !== value) throw new BadCommand('the whole state must be an object');
    this.#session.fields.set(field, value);
  }

  #putEntry(command: Put): void {
    const { field } = command;
    const entries = this.#rows.entriesIn(field);
    const key = new Parser(this.#session).parse(command.key, 'key');
    const row = entries.rows?.table.peek(this.#session.nameOf(key));
    const first = entries.rows?.ordered.first;
    if (row === undefined && typeof command.key === 'number' && first && typeof storedKeyOf(first.name) === 'string') {
      const advice = `write "${key}" with its quotes, or {"$":"number","v":"${key}"} if you mean the number`;
      throw new BadCommand(`the field ${field} has strings as keys, but ${key} is a number; ${advice}`);
    }
    const value = this.#valueOf(command, row, entries);
    const view = this.#session.fields.get(field);
    if (entries.type === 'Map') (view as Map<unknown, unknown>).set(key, value);
    else if (value === IN_SET) (view as Set<unknown>).add(key);
    else throw new BadCommand(`the field ${field} is a Set, so the value of an entry must be ${IN_SET}`);
  }

  #valueOf(command: Put, row: Row | undefined, within?: Entries): unknown {
    return new Parser(this.#session, this.#matching(command, row, within)?.ids).parse(command.value, 'value');
  }

  #delete(command: Change): void {
    const { field } = command;
    const key = new Parser(this.#session).parse(command.key, 'key');
    const row = this.#rows.entry(field, this.#session.nameOf(key), command.key);
    this.#matching(command, row, this.#rows.entriesIn(field));
    (this.#session.fields.get(field) as Set<unknown>).delete(key);
  }

  /** Returns the row as it's printed. Throws precondition-failed. */
  #matching({ ifMatch }: Change, row: Row | undefined, within?: Entries): Printed | undefined {
    const printed = row && this.#rows.print(row.value, within);
    if (ifMatch === undefined || (printed !== undefined && (ifMatch === '*' || ifMatch === etagOf(printed))))
      return printed;
    const what = printed === undefined ? 'was deleted' : 'has changed';
    throw new PaxmeshError('precondition-failed', `the row ${what} since you read it`);
  }

  #dropField(field: string): void {
    const { overlays, fields } = this.#session;
    const { declared } = overlays.layout;
    this.#rows.droppable(field);
    fields.delete(field);
    overlays.layout = { ...overlays.layout, declared: declared.filter((each) => each !== field) };
  }

  /**
   * Dropping a table takes one row, but each shared object in it loses a holder, and a command can't change a million of those. So
   * the entries that hold any are deleted first, a slice at a time.
   */
  #release({ field, after, holdsMax }: Release): number | null {
    const overlay = this.#session.overlays.of(this.#rows.entriesIn(field).id);
    const { names, next } = this.#rows.holdersAfter(field, after, holdsMax);
    for (const name of names) this.#session.change(overlay, name, undefined);
    return next;
  }
}
