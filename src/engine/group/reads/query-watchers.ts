// Tells callers when the answer to their query may have changed. A machine from `defineMachine` knows that from what the query has
// read. For any other machine, and for an answer from another node, each command of that machine counts.
import type { InstanceId } from '../../../core/ids.js';
import type { QueryWatcher } from '../../../state/app-machines.js';
import type { ReplicatedState } from '../../../state/replicated-state.js';

export interface Watcher extends QueryWatcher {
  readonly stop: () => void;
}

export class QueryWatchers {
  readonly #replicated: ReplicatedState;
  readonly #all = new Set<Watcher>();
  /** The watchers that wait for any command, by machine, with the last instance that has used it. */
  readonly #byMachine = new Map<string, { usedAt: InstanceId; readonly watchers: Set<Watcher> }>();
  #installs: number;

  constructor(replicated: ReplicatedState) {
    this.#replicated = replicated;
    this.#installs = replicated.snapshots.installs;
  }

  /** Must be called before the query runs. `changed` is called at most once, in the middle of an instance, so it must not read the state. */
  open(machine: string, changed: () => void): Watcher {
    const coarse = this.#byMachine.get(machine) ?? { usedAt: this.#replicated.usedAt(machine), watchers: new Set() };
    this.#byMachine.set(machine, coarse);
    let stopListening = (): void => {
      if (coarse.watchers.delete(watcher) && coarse.watchers.size === 0) this.#byMachine.delete(machine);
    };
    const watcher: Watcher = {
      stop: () => {
        if (this.#all.delete(watcher)) stopListening();
      },
      changed: () => {
        if (!this.#all.has(watcher)) return;
        watcher.stop();
        changed();
      },
      narrow: (listen) => {
        if (!this.#all.has(watcher)) return;
        stopListening();
        stopListening = listen(watcher.changed);
      },
    };
    coarse.watchers.add(watcher);
    this.#all.add(watcher);
    return watcher;
  }

  /** Called when something was applied, or a checkpoint has replaced the state. */
  advanced(): void {
    const replicated = this.#replicated;
    if (replicated.snapshots.installs !== this.#installs) {
      this.#installs = replicated.snapshots.installs;
      for (const { changed } of this.#all) changed();
    }
    for (const [machine, { usedAt, watchers }] of this.#byMachine)
      if (replicated.usedAt(machine) !== usedAt) for (const { changed } of watchers) changed();
  }
}
