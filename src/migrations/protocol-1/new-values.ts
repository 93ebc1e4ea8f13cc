// Builds the values that a conversion appends to a group's log: the rows of its machines, and the events that were still waiting.
import { isDeepStrictEqual } from 'node:util';
import type { InstanceId } from '../../core/ids.js';
import { Catalog, rowsKind, timersKind } from '../../features/machines/rows/catalog.js';
import { lengthOfStored } from '../../features/machines/rows/stored-value.js';
import { APP_MACHINES } from '../../state/app-machines.js';
import { packBatch, unpackBatch } from '../../state/format/batch.js';
import { type Command, INTERNAL } from '../../state/format/command.js';
import { executionResultOf } from '../../state/format/execution-result.js';
import { PROTOCOLS } from '../../state/format/protocol.js';
import { jsonDraft, type Moment, type Timer, WrongReturn } from '../../state/state-machine.js';
import { STREAM, type StreamValues } from '../../state/stream-values.js';
import type { TableState } from '../../state/table-state.js';
import { Tables } from '../../state/tables/tables.js';
import type { ObjectRows } from './object-rows.js';
import { bytesOf, type MachineEvent, outboxIn } from './outbox.js';

/** Limits for one value, so that it takes a node a few milliseconds. */
const SLICE_ITEMS = 2000;
const SLICE_BYTES = 256 * 1024;

/** A value, and the memory of the rows that it adds. */
export interface RowsValue {
  readonly bytes: Uint8Array;
  readonly stateBytes: number;
}

export class NewValues {
  /** The same for each run on the same log, so that an interrupted conversion can continue. */
  readonly origin: string;
  readonly #moment: Moment;
  #sequence = 0;

  /** `gid` is the group's before the conversion, and `moment` the time of its last instance. */
  constructor(gid: string | null, moment: Moment) {
    this.origin = `paxmesh~converted.${gid}${INTERNAL}`;
    this.#moment = moment;
  }

  /**
   * Yields the values with a machine's rows and timers, and last the one that makes them its state. Each is decoded into empty tables
   * and compared with the objects, so only one slice of rows is in memory at a time. Throws WrongReturn.
   */
  *ofMachine(
    machine: string,
    rows: ObjectRows,
    timers: readonly Timer[],
    tables: Tables,
    catalog: Catalog,
  ): Generator<RowsValue> {
    for (const slice of slicesOf(rows, ({ row }) => row.name.length + lengthOfStored(row.value))) {
      const [value, read] = this.#readBack(machine, (scratch) => {
        for (const { table, row } of slice) scratch.rows(machine, table).table.set(row.name, row);
      });
      for (const { table, row, verify } of slice) verify(read.find(machine, table)?.table.peek(row.name));
      yield value;
    }
    const { layout } = rows;
    for (const slice of slicesOf(timers, ({ name, json }) => name.length + json.length)) {
      const timerRows = slice.map(({ name, clock, atMs, json }) => ({
        name,
        clock,
        atMs,
        json,
        failures: 0,
        crashes: 0,
      }));
      const [value, read] = this.#readBack(machine, (scratch) => {
        for (const timer of timerRows) scratch.timers(machine, layout.timers).table.set(timer.name, timer);
      });
      const { table } = read.timers(machine, layout.timers);
      const changed = timerRows.find((timer) => !isDeepStrictEqual(table.peek(timer.name), timer));
      if (changed !== undefined) throw new WrongReturn(`the timer ${changed.name} would not stay as it is`);
      yield value;
    }
    const bytes = this.#record(tables, commandOf(machine), () => {
      // Commit 5f8ffe5c can have been stopped in the middle of its own conversion.
      catalog.dropMachine(machine);
      for (const id of rows.tables) catalog.register(rowsKind(machine, id));
      catalog.register(timersKind(machine, layout.timers));
      catalog.setHead({ ...layout, name: machine, rewrite: null, failure: null });
    });
    yield { bytes, stateBytes: 0 };
  }

  /** Yields the values that append these events, for the instances from `instance` on. It changes the state, so call it once. */
  *ofEvents(events: readonly MachineEvent[], state: TableState, instance: InstanceId): Generator<Uint8Array> {
    const { timeMs } = this.#moment;
    for (const slice of slicesOf(events, (event) => bytesOf([event]))) {
      const context = { instance: instance++, timeMs };
      const append = (): void => outboxIn(state).appendAll(slice, context);
      const bytes = this.#record(state.tables, { machine: STREAM, ...jsonDraft(null) }, append, state.streamValues);
      state.begin(context.instance, timeMs);
      setRows(state.tables, bytes);
      yield bytes;
    }
  }

  #readBack(machine: string, write: (catalog: Catalog) => void): readonly [RowsValue, Catalog] {
    const tables = new Tables();
    const catalog = new Catalog(tables);
    const bytes = this.#record(tables, commandOf(machine), () => write(catalog));
    setRows(tables, bytes);
    return [{ bytes, stateBytes: tables.bytes }, catalog];
  }

  /** Returns a value with one command, whose changes are those that `change` makes. They're undone afterwards. */
  #record(tables: Tables, logged: Logged, change: () => void, added?: StreamValues): Uint8Array {
    const [mark, texts] = [tables.begin(), [] as string[]];
    change();
    const changes = tables.changesSince(mark, texts, PROTOCOLS.newest);
    const streamValues = added?.after(0, 0) ?? [];
    tables.undo(mark);
    const id = { origin: this.origin, sequence: this.#sequence++ };
    const executionResult = executionResultOf(changes, { applied: true, result: null });
    const command: Command = { ...logged, id, key: null, ifMaster: null, executionResult };
    const { timeMs, wallMs } = this.#moment;
    return packBatch([command], timeMs, wallMs, { texts, streamValues }, PROTOCOLS.newest);
  }
}

type Logged = Pick<Command, 'machine' | 'encoding' | 'bytes' | 'isPrivate'>;

/** Readers of the log see the same command as for a migration, and not the rows. */
function commandOf(machine: string): Logged {
  return { ...jsonDraft({ op: 'write', machine }), machine: APP_MACHINES, isPrivate: true };
}

function setRows(tables: Tables, value: Uint8Array): void {
  const { commands, texts } = unpackBatch(value);
  for (const { executionResult } of commands) tables.setRows(executionResult?.[0] ?? [], texts);
}

function* slicesOf<Item>(items: Iterable<Item>, sizeOf: (item: Item) => number): Generator<readonly Item[]> {
  let [slice, bytes] = [[] as Item[], 0];
  for (const item of items) {
    bytes += sizeOf(item);
    if (slice.push(item) < SLICE_ITEMS && bytes < SLICE_BYTES) continue;
    yield slice;
    [slice, bytes] = [[], 0];
  }
  if (slice.length > 0) yield slice;
}
