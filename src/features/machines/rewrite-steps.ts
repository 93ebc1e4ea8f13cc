// The runner's side of a rewrite (rewrites.ts): it saves the new state into overlays, and cuts those into commands.
import type { Rewrite, RewriteLimits } from '../../state/app-machines.js';
import { type Draft, jsonDraft, WrongReturn } from '../../state/state-machine.js';
import { Size } from '../../state/tables/row-format.js';
import type { Overlay } from './objects/overlay.js';
import { save } from './objects/save.js';
import type { Session } from './objects/session.js';
import type { NewRow, WriteCommand } from './rewrites.js';
import type { Layout } from './rows/catalog.js';
import { ROWS, type Row } from './rows/row-table.js';
import { lengthOfStored, measureStored, tableTagOf } from './rows/stored-value.js';

/** Each command pays for all of a row that it reads, so beyond this, it could hardly end within its time limit. */
export const ROW_LENGTH_MAX = 16 * 1024 * 1024;
/** Limits for one command, so that it takes a node a few milliseconds. */
const SLICE_ROWS = 2000;
const SLICE_BYTES = 256 * 1024;
const ROW_OVERHEAD = 24;
const MEGABYTE = 1024 * 1024;

export interface NextState {
  readonly state: object;
  /** The fields of the new version's `initial`. */
  readonly fields: readonly string[];
  /** Called for each row that is written. */
  readonly check: (table: number, row: Row) => void;
}

/** The tables of the new state that must be written, with their new numbers, and the numbers of those that it no longer has. */
interface Plan {
  readonly written: Map<Overlay, number>;
  readonly dropped: number[];
}

/** See AppMachine.rewrite. */
export function* rewriteSteps(
  session: Session,
  next: NextState,
  rewrite: Rewrite,
  limits: RewriteLimits,
): Generator<Draft | null> {
  const { overlays, fields, shared } = session;
  const plan: Plan = { written: new Map(), dropped: [] };
  for (const _ of planned(session, next.state, plan, limits)) yield null;
  const { written, dropped } = plan;
  const slices = new Slices(overlays.machine, rewrite, Math.min(SLICE_BYTES, limits.commandBytes));
  for (const [overlay, id] of written) {
    slices.tables.push(id);
    for (const row of overlay) {
      const { name, value, order, holders } = row;
      next.check(overlay.id, row);
      const tag = overlay === fields.overlay ? tableTagOf(value) : undefined;
      const stored = tag === undefined ? value : { ...tag, v: written.get(overlays.of(tag.v)) ?? tag.v };
      slices.rows.push([id, name, stored, order, holders]);
      yield slices.added(name.length + lengthOfStored(value));
    }
  }
  const { isWhole, lastTable, timers } = overlays.layout;
  // A field of `initial` that `migrate` has left out arrives with the next command, as after any deploy.
  const declared = Array.from(fields.overlay, ({ name }) => name).filter((name) => next.fields.includes(name));
  const idOf = (overlay: Overlay): number => written.get(overlay) ?? overlay.id;
  const layout: Layout = {
    ...{ version: rewrite.version, isWhole, declared },
    ...{ fields: idOf(fields.overlay), shared: idOf(shared.overlay), timers, lastTable },
  };
  yield slices.take({ layout, dropped });
}

/** A table that has changed is written whole, because readers use the former one until the end. Throws WrongReturn. */
function* planned(session: Session, state: object, { written, dropped }: Plan, limits: RewriteLimits): Generator<void> {
  const { overlays, fields, shared } = session;
  yield* session.assign(state);
  const { removed } = yield* save(session);
  session.writes.length = 0;
  const { afterTable } = overlays.layout.rewrite as NonNullable<typeof overlays.layout.rewrite>;
  const fieldOf = new Map<Overlay, string>();
  for (const { name, value } of fields.overlay) {
    const tag = tableTagOf(value);
    if (tag !== undefined) fieldOf.set(overlays.of(tag.v), name);
    yield;
  }
  for (const id of removed) if (id <= afterTable) dropped.push(id);
  const size = new Size();
  for (const overlay of [fields.overlay, shared.overlay, ...fieldOf.keys()]) {
    const isNew = overlay.id > afterTable;
    if (!isNew && overlay.changed.size === 0 && overlay !== fields.overlay) continue;
    written.set(overlay, isNew ? overlay.id : overlays.create().id);
    if (!isNew) dropped.push(overlay.id);
    for (const row of overlay) yield measure(row, size, fieldOf.get(overlay) ?? row.name, session);
  }
  const growth = dropped.reduce((bytes, id) => bytes - (overlays.of(id).base?.table.bytes ?? 0), size.bytes);
  if (growth > Math.max(0, limits.memoryBytes))
    throw new WrongReturn(
      `the new state is ${Math.ceil(growth / MEGABYTE)} MB larger; delete some data, or give all nodes more memory`,
    );
}

function measure({ name, value }: Row, size: Size, field: string, session: Session): void {
  if (lengthOfStored(value) > ROW_LENGTH_MAX) {
    const advice =
      'deploy a version whose migrate moves its large collection into a Map or a Set at the top of the state';
    throw new WrongReturn(`a row of ${session.placeOfField(field)} is larger than 16 MB; ${advice}`);
  }
  size.bytes += ROWS.rowBytes + name.length;
  measureStored(value, size);
}

/** Collects the contents of the next command. */
class Slices {
  tables: number[] = [];
  rows: NewRow[] = [];
  readonly #head: Pick<WriteCommand, 'op' | 'machine' | 'id'>;
  readonly #bytesMax: number;
  #bytes = 0;

  constructor(machine: string, { id }: Rewrite, bytesMax: number) {
    this.#head = { op: 'write', machine, id };
    this.#bytesMax = bytesMax;
  }

  /** Counts a row, and returns the command if it's full. */
  added(length: number): Draft | null {
    this.#bytes += ROW_OVERHEAD + length;
    return this.#bytes >= this.#bytesMax || this.rows.length >= SLICE_ROWS ? this.take() : null;
  }

  take(end?: WriteCommand['end']): Draft {
    const { tables, rows } = this;
    [this.tables, this.rows, this.#bytes] = [[], [], 0];
    return jsonDraft({ ...this.#head, tables, rows, end });
  }
}
