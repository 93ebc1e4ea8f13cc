import type { InstanceId } from '../../core/ids.js';
import { compareKeys } from '../../state/tables/compare-keys.js';
import { SortedList } from '../../state/tables/sorted-list.js';

interface Listed {
  readonly name: string;
  readonly instance: InstanceId;
}

/** Orders the rows of a table by an instance. It's derived from the rows, so neither the log nor a checkpoint has it. */
export class ByInstance<Row> {
  readonly #list = new SortedList<Listed>((one, other) => {
    return one.instance - other.instance || compareKeys(one.name, other.name);
  });
  readonly #instanceOf: (row: Row) => InstanceId | undefined;

  /** Rows without an instance aren't listed. */
  constructor(instanceOf: (row: Row) => InstanceId | undefined) {
    this.#instanceOf = instanceOf;
  }

  get oldest(): Listed | undefined {
    return this.#list.first;
  }

  /** Must be passed to the table as its option `onChange`. */
  readonly onChange = (former: Row | undefined, next: Row | undefined, name: string): void => {
    const before = former === undefined ? undefined : this.#instanceOf(former);
    const after = next === undefined ? undefined : this.#instanceOf(next);
    if (before === after) return;
    if (before !== undefined) this.#list.remove({ name, instance: before });
    if (after !== undefined) this.#list.add({ name, instance: after });
  };
}
