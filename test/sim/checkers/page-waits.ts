// Tells the checker of `bounded` when a trim has to wait for other nodes. "A node only trims a live value if a page has the same one"
// (invariant 11 in docs/internals/log.md), so it compares its records with their pages first. That takes no simulated time, unless
//
// - its disk can't return a page, so that it has to fetch the page from another member, or
// - a page lacks a live value that its disk still has, so that it has to commit a correction. That happens without any damage, if
//   the node that built the page had trimmed the value while `keepStreams` was off.
//
// Both are decided from the model and the simulated disk. The node only shows when a comparison begins and ends.
import type { InstanceId } from '../../../src/core/ids.js';
import type { Group } from '../../../src/engine/group/group.js';
import { componentsOf } from '../components.js';
import type { DiskGroup } from '../node/disk.js';
import type { StreamsModel } from './streams-model.js';

interface Comparison {
  readonly disk: DiskGroup;
  /** The node wants to trim below this instance. */
  readonly end: InstanceId;
  neededOthersAt: number;
}

export class PageWaits {
  readonly #model: StreamsModel;
  readonly #now: () => number;
  readonly #running = new WeakMap<Group, Comparison>();

  constructor(model: StreamsModel, now: () => number) {
    this.#model = model;
    this.#now = now;
  }

  watch(group: Group, disk: DiskGroup): void {
    const { pageCheck } = componentsOf(group);
    const { advanceTo } = pageCheck;
    // Must return the same promise, because another step before the trim would change the run.
    pageCheck.advanceTo = (end) => {
      const comparison = { disk, end, neededOthersAt: Number.NEGATIVE_INFINITY };
      this.#update(comparison, group.log.applied);
      this.#running.set(group, comparison);
      const done = advanceTo.call(pageCheck, end);
      const forget = () => this.#running.delete(group);
      done.then(forget, forget);
      return done;
    };
  }

  /** Returns when the group's running comparison last needed other nodes, or -Infinity if it never did, or none is running. */
  neededOthersAt(group: Group): number {
    const comparison = this.#running.get(group);
    if (comparison === undefined) return Number.NEGATIVE_INFINITY;
    this.#update(comparison, group.log.applied);
    return comparison.neededOthersAt;
  }

  #update(comparison: Comparison, applied: InstanceId): void {
    const { disk, end } = comparison;
    const needsOthers = this.#model.values.some((value) => {
      const page = value.instance < end ? this.#model.pageOf(value, applied) : undefined;
      // The last page of a dead value is trimmed without a successor.
      if (page === undefined || page < disk.oldest) return false;
      const isLeftOut = value.diedAt > applied && !value.copies.includes(page);
      return !disk.canRead(page) || (isLeftOut && value.copies.some((copy) => copy < end && disk.canRead(copy)));
    });
    if (needsOthers) comparison.neededOthersAt = this.#now();
  }
}
