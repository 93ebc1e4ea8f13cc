// Keeps a command that ends its process from ending one process after another.
//
// No time limit stops `process.exit`, or an allocation that V8 can't satisfy. The command isn't in the log then, but its caller
// sends it again, and a timer is still due on the next master. So a command that is doubtful, because an earlier attempt may have
// ended a process, is counted before it runs:
//
//   instance 7    process b announces the command
//                 b runs it for instance 8, which would also withdraw the announcement, and dies
//   instance 8    process c finds the announcement of a process that is gone, and refuses the command without running it
//
// Ordinary commands aren't announced, because that would double their commits. So the first two processes can die, but no third.
//
// A process that doesn't answer might only be blocked by slow code. Until it answers, or its node has a new process, a caller's
// command neither runs nor fails, and the caller is told to retry. A timer is postponed in both cases.

import type { InstanceId } from '../../core/ids.js';
import type { AppCluster, Doubt, Process } from '../../state/app-machines.js';
import { RowFormat } from '../../state/tables/row-format.js';
import { Table } from '../../state/tables/table.js';
import type { Tables } from '../../state/tables/tables.js';

/** What one process is about to run. */
interface Row extends Process {
  readonly ids: readonly number[];
  readonly instance: InstanceId;
}

const ROWS = {
  kind: 'machine-attempt',
  format: new RowFormat<Row>({}, { node: null, epoch: null, ids: null, instance: null }),
  blank: { node: '', epoch: 0, ids: [], instance: 0 },
};

/** Beyond these, the oldest are forgotten. */
const PROCESSES_MAX = 16;
const IDS_MAX = 1024;

export class Announcements {
  readonly #table: Table<Row>;
  readonly #rows = new Map<string, { readonly row: Row; readonly ids: ReadonlySet<number> }>();

  constructor(tables: Tables) {
    this.#table = new Table<Row>(tables, {
      ...ROWS,
      onChange: (_, row, name) =>
        void (row ? this.#rows.set(name, { row, ids: new Set(row.ids) }) : this.#rows.delete(name)),
    });
  }

  get isEmpty(): boolean {
    return this.#rows.size === 0;
  }

  /** Returns null if no process has announced it. One that is still running proves nothing, because its value may just have lost. */
  stateOf(id: number, cluster: AppCluster): Doubt['state'] | null {
    const { self } = cluster;
    let state: Doubt['state'] | null = null;
    for (const { row, ids } of this.#rows.values()) {
      if (!ids.has(id)) continue;
      const process = cluster.stateOf(row);
      if (process === 'crashed') return process;
      if (process === 'silent' || state === 'silent') state = 'silent';
      else if (row.node === self.node && row.epoch === self.epoch) state = 'announced';
      else state ??= 'unannounced';
    }
    return state;
  }

  update({ node, epoch }: Process, added: readonly number[], done: readonly number[], instance: InstanceId): void {
    const [own, finished] = [`${node} ${epoch}`, new Set(done)];
    const rows = new Map(Array.from(this.#rows, ([name, { row }]) => [name, row]));
    if (added.length > 0) rows.set(own, { node, epoch, instance, ids: [...(rows.get(own)?.ids ?? []), ...added] });
    const newestFirst = [...rows].sort(([, one], [, other]) => other.instance - one.instance);
    for (const [at, [name, row]] of newestFirst.entries()) {
      const ids = at < PROCESSES_MAX ? row.ids.filter((id) => !finished.has(id)).slice(-IDS_MAX) : [];
      if (row !== this.#table.get(name) || ids.length < row.ids.length)
        this.#table.set(name, ids.length === 0 ? undefined : { ...row, ids });
    }
  }
}
