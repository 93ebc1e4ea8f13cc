// Keeps the indexes of the machines from `defineMachine` up to date, in slices that share the node's budget for long work. A command
// or a query that finds its index too far behind waits for that (proposals/app-routes.ts, reads/machine-queries.ts).
import type { GroupId } from '../../core/ids.js';
import type { AppMachine } from '../../state/app-machines.js';
import type { GroupComponents } from './group-components.js';

/** What this component uses. */
type Uses = Pick<GroupComponents, 'budget' | 'fatal' | 'loop' | 'memory' | 'replicated'> & {
  readonly id: GroupId;
};

const SLICE_MICROS = 2000;
/** The limit of the state is at most half of the memory. A new index may exceed that by this much, since no write has asked for it. */
const OVER_LIMIT_MAX = 1.4;

export class IndexUpdates {
  readonly #group: Uses;
  #isRunning = false;
  #isClosed = false;

  constructor(group: Uses) {
    this.#group = group;
  }

  /** Whether `holds` can be true for any machine. */
  get mayHold(): boolean {
    for (const { indexes } of this.#machines) if (indexes.holdsCommands) return true;
    return false;
  }

  /** Returns whether the commands of this machine wait for one of its indexes. */
  holds(machine: string): boolean {
    const indexes = this.#group.replicated.features.apps?.code.get(machine)?.indexes;
    if (indexes?.holdsCommands) this.consider();
    return indexes?.holdsCommands === true;
  }

  /** Returns whether a lookup in this machine has had to wait, and its index still isn't ready. */
  isAwaited(machine: string): boolean {
    return this.#group.replicated.features.apps?.code.get(machine)?.indexes.isAwaited === true;
  }

  /**
   * Called when rows may have changed, and after a query. The first slices run immediately, so that the usual few changes never
   * make a lookup wait. No command may be running.
   */
  consider(): void {
    if (!this.#isRunning && this.#update()) this.#continue().catch(this.#group.fatal);
  }

  close(): void {
    this.#isClosed = true;
  }

  get #machines(): Iterable<AppMachine> {
    return this.#group.replicated.features.apps?.code.values() ?? [];
  }

  async #continue(): Promise<void> {
    const { budget, loop } = this.#group;
    this.#isRunning = true;
    while (this.#update()) {
      if (!budget.isOver) continue;
      await budget.next();
      // Commands may have been released.
      loop.wake();
    }
    this.#isRunning = false;
    loop.wake();
  }

  /** Updates a slice for each machine. Returns false if there was nothing to do. */
  #update(): boolean {
    const { budget, id, memory, replicated } = this.#group;
    if (this.#isClosed) return false;
    let hasWorked = false;
    for (const { indexes } of this.#machines) {
      if (!indexes.update(memory.stateBytes < OVER_LIMIT_MAX * memory.stateBytesMax)) continue;
      hasWorked = true;
      budget.spend(SLICE_MICROS);
      memory.changed(id, replicated.memoryBytes);
    }
    return hasWorked;
  }
}
