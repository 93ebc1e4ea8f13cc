// The parts of a node's log from before a checkpoint that it has installed. They may be the last copy of kept values, so they stay in
// the store until the node has copied the entries between them and its log.
import type { Entry } from '../../../core/effects.js';
import type { InstanceId } from '../../../core/ids.js';
import { clipRanges, type InstanceRange, type StoredGroup } from '../../log-store.js';
import { END_OF_LOG, rangeAt } from '../../ranges.js';
import type { GroupComponents } from '../group-components.js';
import { entriesOf } from '../log/log-cache.js';

/** What this component uses. */
type Uses = Pick<GroupComponents, 'id' | 'logCache' | 'loop' | 'store'>;

export class DetachedLog {
  readonly #group: Uses;
  /** Chosen entries in the store, oldest first. Only those before the beginning of the log count as detached. */
  #stored: readonly InstanceRange[] = [];
  /** Until this resolves, the store may have a vote in place of a chosen entry. */
  #written: Promise<void> = Promise.resolve();

  constructor(group: Uses) {
    this.#group = group;
  }

  /** Oldest first. */
  get ranges(): readonly InstanceRange[] {
    return clipRanges(this.#stored, { first: 0, end: this.#group.logCache.firstKept });
  }

  /** The instance after the last chosen one in the store. It's beyond the replica's if the node has lost its checkpoint. */
  get chosenEnd(): InstanceId {
    return Math.max(this.#group.loop.replica?.open ?? 0, this.#stored.at(-1)?.end ?? 0);
  }

  /** Called each time the store was opened. */
  loaded({ detached = [], firstKept, last }: StoredGroup): void {
    const end = last === null ? firstKept : last.instance + Number(last.chosen);
    this.#stored = [...detached, { first: firstKept, end }];
    this.#written = Promise.resolve();
  }

  /** Makes the log in the store begin at `instance`, and keeps what it has now. Must be called before the log cache moves there. */
  detach(instance: InstanceId): Promise<void> {
    const { logCache, loop } = this.#group;
    const log = { first: logCache.firstInStore, end: this.chosenEnd };
    this.#stored = [...clipRanges(this.#stored, { first: 0, end: log.first }), log];
    this.#written = loop.writeDurably({ type: 'begin', instance, detachesBefore: log.end });
    return this.#written;
  }

  /** Called before the store deletes the entries below this instance. */
  forgetBelow(instance: InstanceId): void {
    this.#stored = clipRanges(this.#stored, { first: instance, end: END_OF_LOG });
  }

  /** Like LogCache.read. Returns nothing if `from` isn't detached. */
  async read(from: InstanceId, limit: number, bytesMax: number): Promise<readonly Entry[]> {
    const { id, store } = this.#group;
    const range = rangeAt(this.ranges, from);
    if (range === undefined || limit <= 0) return [];
    await this.#written;
    const records = await store.read(id, from, Math.min(limit, range.end - from), bytesMax);
    return rangeAt(this.ranges, from) === undefined ? [] : entriesOf(records, id, from);
  }
}
