import type { Timer } from '../../../state/state-machine.js';
import { RowFormat } from '../../../state/tables/row-format.js';
import { Table } from '../../../state/tables/table.js';
import type { Tables } from '../../../state/tables/tables.js';
import { TimerLists } from '../../../state/timer-lists.js';

export interface TimerRow extends Timer {
  /** How often its command has failed, and how often a process has ended while it was about to run it. */
  readonly failures: number;
  readonly crashes: number;
}

export const TIMERS = {
  format: new RowFormat<TimerRow>({}, { clock: null, atMs: null, json: null, failures: null, crashes: null }),
  blank: { name: '', clock: 'timeMs', atMs: 0, json: '', failures: 0, crashes: 0 },
  nameIn: 'name',
  copy: ({ name, clock, atMs, json, failures, crashes }: TimerRow): TimerRow => {
    return { name, clock, atMs, json, failures, crashes };
  },
  rowBytes: 240,
} as const;

export class TimerTable {
  readonly table: Table<TimerRow>;
  readonly lists = new TimerLists();
  /** Those that were postponed after a failure or a crash. */
  readonly failing = new TimerLists();

  constructor(tables: Tables, kind: string) {
    this.table = new Table<TimerRow>(tables, {
      ...TIMERS,
      kind,
      onChange: (former, next) => {
        this.lists.replace(former, next);
        this.failing.replace(ifFailing(former), ifFailing(next));
      },
    });
  }
}

function ifFailing(timer: TimerRow | undefined): TimerRow | undefined {
  return timer !== undefined && timer.failures + timer.crashes > 0 ? timer : undefined;
}
