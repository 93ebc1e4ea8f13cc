// While the log grows, a node reports to its peers now and then how far it is, to which cluster it belongs, a checksum of its state,
// and whether its store has space. That reveals members that lag, belong to another cluster, have another state, or are full.
import type { Millis } from '../../../core/ids.js';
import { sharedMoment } from '../../loop/deadlines.js';
import { ROOM, type Room } from '../../loop/store-capacity.js';
import type { Progress } from '../../messages.js';
import type { PeerHello } from '../../ports.js';
import type { GroupComponents } from '../group-components.js';
import type { CorruptionCheck } from './corruption-check.js';

/** What this component uses. */
type Uses = Pick<
  GroupComponents,
  'admission' | 'capacity' | 'logCache' | 'loop' | 'memory' | 'replicated' | 'self' | 'trace' | 'tracker' | 'transport'
>;

/** A report follows after this time, at the next moment that all groups share. */
const REPORT_MS = 500;

export class ProgressReports {
  readonly #group: Uses;
  readonly #corruptionCheck: CorruptionCheck;
  #reportedRoom: Room = ROOM.all;

  constructor(group: Uses, corruptionCheck: CorruptionCheck) {
    this.#group = group;
    this.#corruptionCheck = corruptionCheck;
  }

  /** Called when an instance was chosen, or there is other news. */
  advanced(now: Millis): void {
    // The peers must stop proposing before this store has no room left.
    const isUrgent = this.#group.capacity.roomFor(0) < this.#reportedRoom;
    this.#group.loop.deadlines.setBy('progress', isUrgent ? now : sharedMoment(now + REPORT_MS, REPORT_MS));
  }

  /**
   * The gid at the end of the log, or null while that isn't known. A restore or a recovery changes it, so a node that has no data
   * yet, or replays its log, might only know a former one.
   */
  get #gid(): string | null {
    const { loop, replicated, tracker } = this.#group;
    return replicated.applied < 0 || loop.replica === null || tracker.awaitsRecovery ? null : tracker.newest.gid;
  }

  report(now: Millis): void {
    const { current } = this.#group.tracker;
    const gid = this.#gid;
    const state = this.#corruptionCheck.newest;
    const room = this.#group.capacity.roomFor(0);
    this.#reportedRoom = room;
    // The peers might propose nothing until they hear that there is space again.
    if (room < ROOM.all) this.advanced(now);
    const { lastChosen } = this.#group.logCache;
    const stateBytesMax = this.#group.memory.reportedMax;
    const missingBytes = this.#group.tracker.missingBytesAt(this.#group.self);
    const report: Progress = { type: 'progress', gid, lastChosen, state, room, missingBytes, stateBytesMax };
    for (const { id } of current.members) if (id !== this.#group.self) this.#group.loop.send(id, report);
  }

  heard({ id, store }: PeerHello, { gid, lastChosen, state, room, missingBytes, stateBytesMax }: Progress): void {
    const own = this.#gid;
    if (gid !== null && own !== null && gid !== own) {
      // The handshake could not detect this, because one of the two clusters did not exist yet.
      this.#group.trace({ name: 'other-cluster', level: 'warn', fields: { peer: id } });
      this.#group.transport.disconnect(id);
      return;
    }
    this.#group.tracker.progress(id, lastChosen);
    this.#group.admission.heard(id, room);
    this.#group.tracker.lacks(id, missingBytes);
    this.#group.memory.heard(id, stateBytesMax);
    if (state !== null) this.#corruptionCheck.heard(id, state);
    const open = this.#group.loop.replica?.open ?? null;
    if (open === null || lastChosen < open) return;
    // This node lags, and may not reach the node that counts majorities. The replica learns this from a request about
    // an instance beyond its log.
    this.#group.loop.input({ type: 'deliver', from: id, store, message: { type: 'ask', open: lastChosen + 1 } });
  }
}
