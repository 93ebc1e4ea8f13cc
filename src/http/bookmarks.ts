// A bookmark tells a reader that it has missed nothing, so a node that is cut off from new commits must not send one. All feeds
// and watches get their bookmarks from this class, which also ends them if the node stays cut off.
import { performance } from 'node:perf_hooks';
import type { InstanceId } from '../core/ids.js';
import type { GroupApi } from '../engine/api.js';
import { ISOLATED_MS_MAX } from './limits.js';
import { type Frame, frameOf } from './schemas/feed.js';

/** The bookmarks of one feed or watch. */
export class Bookmarks {
  readonly group: GroupApi;
  /** The reader wants to stay, even if this node is out of date. */
  readonly #isLocal: boolean;
  /** When the node was last seen to learn of commits, or when the feed began. */
  #currentAt = performance.now();
  #through: InstanceId = -1;

  constructor(group: GroupApi, isLocal: boolean) {
    this.group = group;
    this.#isLocal = isLocal;
  }

  /** Called when the reader has everything through this instance. */
  reached(instance: InstanceId): void {
    this.#through = instance;
  }

  /**
   * Like `reached`, but also returns a bookmark with these properties and this event id, unless this node might be out of date.
   */
  at(instance: InstanceId, properties: object, id: string | number): readonly Frame[] {
    this.reached(instance);
    if (this.group.machines.isolation() !== null) return [];
    return [frameOf(JSON.stringify({ type: 'bookmark', ...properties }), id)];
  }

  /** Must be called regularly. Returns true if the reader must continue on another node. */
  isOver(isIsolated: boolean, now: number): boolean {
    if (!isIsolated) this.#currentAt = now;
    return now - this.#currentAt > ISOLATED_MS_MAX && !this.#isLocal && this.#through >= this.group.log.applied;
  }
}
