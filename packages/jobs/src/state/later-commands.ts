// Commands of an update that had no time for all of them. They are stored with it, and the engine runs them next.
import { RowFormat, SortedList, Table, type Tables } from 'paxmesh/feature';
import { type Command, readCommand } from './commands.js';
import type { JobCounters } from './counters.js';

interface Later {
  readonly place: number;
  /** As JSON. */
  readonly command: string;
}

const NOTHING: Later = { place: 0, command: '' };
export const LATER_FORMAT = new RowFormat<Later>({ place: null, command: null });

export class LaterCommands {
  readonly table: Table<Later>;
  readonly #numbers: JobCounters;
  readonly #inOrder = new SortedList<Later>((one, other) => one.place - other.place);

  constructor(tables: Tables, numbers: JobCounters) {
    this.#numbers = numbers;
    this.table = new Table<Later>(tables, {
      kind: 'later',
      format: LATER_FORMAT,
      blank: NOTHING,
      moved: (former, next) => this.#inOrder.replace(former, next),
    });
  }

  get isEmpty(): boolean {
    return this.#inOrder.size === 0;
  }

  add(given: unknown): void {
    const place = this.#numbers.next('place');
    this.table.set(String(place), { place, command: JSON.stringify(given) });
  }

  /** Calls `run` for one command after the other, until `isOver` returns true. */
  continue(run: (command: Command) => void, isOver: () => boolean): void {
    for (let next = this.#inOrder.first; next !== undefined && !isOver(); next = this.#inOrder.first) {
      this.table.set(String(next.place), undefined);
      run(readCommand(JSON.parse(next.command)));
    }
  }
}
