// Sends past entries to peers that lag, one message for each request. The peer asks for the next entries when it has
// the last ones on disk. When the log no longer goes back far enough, or the peer lacks very much, it's offered a checkpoint instead.
import type { InstanceId, NodeId } from '../../../core/ids.js';
import { TEACH_BYTES_MAX, TEACH_ENTRIES_MAX } from '../../../core/limits.js';
import type { TaughtEntry } from '../../../core/message.js';
import { GROUPS, SETTINGS } from '../../../state/format/batch.js';
import type { Command } from '../../../state/format/command.js';
import { LARGE_BYTES, REPLAY_BYTES_MAX, REPLAY_INSTANCES_MAX } from '../../limits.js';
import type { InstanceRange } from '../../log-store.js';
import type { CheckpointLabel, Recovery } from '../../messages.js';
import type { GroupComponents } from '../group-components.js';
import { ANNOUNCED_VARIABLE } from '../peers/announced-recovery.js';
import type { Pings } from '../slow-links/pings.js';
import type { KeptLog } from './kept-log.js';

/** What this component uses. */
type Uses = Pick<
  GroupComponents,
  'admission' | 'clock' | 'logCache' | 'loop' | 'replicated' | 'settings' | 'trace' | 'tracker'
> & {
  readonly pings: Pings;
};

/** A checkpoint only replaces a log that is this many times its size. */
const SHORTER_FACTOR = 4;

interface CheckpointSource {
  /** The preferred one first. */
  readonly sendable: readonly CheckpointLabel[];
  /** Offers a checkpoint in place of the entries below `before`. */
  offer(to: NodeId, before: InstanceId): void;
}

export class CatchUpSender {
  readonly #group: Uses;
  readonly #checkpoints: CheckpointSource;
  readonly #keptLog: KeptLog;
  /** Peers that are being served, with the instance that they have requested in the meantime. */
  readonly #busy = new Map<NodeId, InstanceId | null>();
  /** The large page that is on its way to each peer. */
  readonly #underWay = new Map<NodeId, InstanceRange>();
  /** Peers that get the log however long it is, because they couldn't use a checkpoint. */
  readonly #replaying = new Set<NodeId>();
  /** Peers that have confirmed the announcement of the recovery. */
  readonly #informed = new Set<NodeId>();
  /** The last instance with a command for the settings or the groups, or in which a stream released a part of the log. */
  #changedAt: InstanceId = -1;
  #heldFrom: InstanceId = Number.POSITIVE_INFINITY;
  /** The end of the log when each peer connected. */
  readonly #connectedAt = new Map<NodeId, InstanceId>();

  constructor(group: Uses, checkpoints: CheckpointSource, keptLog: KeptLog) {
    this.#group = group;
    this.#checkpoints = checkpoints;
    this.#keptLog = keptLog;
  }

  checkpointFailed(peer: NodeId): void {
    this.#replaying.add(peer);
  }

  /** Called when a peer has announced a recovery, before it teaches this node the log that leads there. */
  announced(peer: NodeId, { gid, instance }: Recovery): void {
    const { loop, tracker } = this.#group;
    if ((tracker.gid ?? gid) !== gid) return;
    tracker.announced = { gid, instance };
    loop.writeVariable(ANNOUNCED_VARIABLE, { version: -1, gid, instance });
    loop.send(peer, { type: 'recovery-known' });
    loop.input({ type: 'connected', peer });
  }

  confirmed(peer: NodeId): void {
    this.#informed.add(peer);
  }

  applied(instance: InstanceId, commands: readonly Command[]): void {
    if (commands.some(({ machine }) => machine === SETTINGS || machine === GROUPS)) this.#changedAt = instance;
    const { features, metadata, settings } = this.#group.replicated;
    const heldFrom = this.#group.replicated.firstOfStreams();
    const wasHeld = () => features.archive?.range || this.#heldFrom < metadata.marks.expiredBefore(settings.retention);
    if (heldFrom > this.#heldFrom && wasHeld()) this.#changedAt = instance;
    this.#heldFrom = heldFrom;
  }

  connected(peer: NodeId): void {
    this.#connectedAt.set(peer, this.#group.logCache.lastChosen);
  }

  disconnected(peer: NodeId): void {
    this.#connectedAt.delete(peer);
    this.#replaying.delete(peer);
    this.#informed.delete(peer);
  }

  serve(to: NodeId, from: InstanceId): void {
    this.#offerIfFull(to, from);
    const page = this.#underWay.get(to);
    if (page !== undefined && page.first <= from && from < page.end) return;
    if (this.#busy.has(to)) {
      this.#busy.set(to, from);
      return;
    }
    this.#busy.set(to, null);
    void this.#send(to, from);
  }

  /**
   * A peer whose store is full drops entries, but has space for a checkpoint. It needs one to learn of a shorter retention or a removed
   * group, and to open its groups after a start.
   */
  #offerIfFull(to: NodeId, from: InstanceId): void {
    const { admission, replicated } = this.#group;
    if (!admission.staysBehind(to) || replicated.machineWithoutSnapshot !== null) return;
    const needed = Math.max(this.#changedAt, this.#connectedAt.get(to) ?? -1);
    if (from <= needed) this.#checkpoints.offer(to, needed + 1);
  }

  async #send(to: NodeId, from: InstanceId): Promise<void> {
    let next: InstanceId | null = from;
    try {
      while (next !== null) {
        const shortcut = this.#replaying.has(to) ? null : this.#shortcutFrom(next);
        if (shortcut !== null) {
          this.#checkpoints.offer(to, shortcut.instance + 1);
          return;
        }
        // This also fetches entries that this node is still copying, because the peer's log stays in one piece that way.
        const read = await this.#keptLog.read(next, TEACH_ENTRIES_MAX, TEACH_BYTES_MAX);
        const { gid, recoveredAt } = this.#group.tracker;
        if (next < this.#keptLog.firstKept || (next <= recoveredAt && !this.#informed.has(to))) {
          const mustReplay = this.#group.replicated.machineWithoutSnapshot !== null && next >= this.#keptLog.firstKept;
          if (!mustReplay) this.#checkpoints.offer(to, recoveredAt + 1);
          else if (gid !== null) this.#group.loop.send(to, { type: 'recovery', gid, instance: recoveredAt });
          return;
        }
        const entries = read.map(({ instance, ballot, value, checksum }) => ({ instance, ballot, value, checksum }));
        await this.#teach(to, next, entries);
        const end: InstanceId = next + entries.length;
        next = this.#busy.get(to) ?? null;
        this.#busy.set(to, null);
        // The entries that were asked for during the read may just have been sent.
        if (next !== null && next < end) next = null;
      }
    } catch (error) {
      // The peer must not skip an instance that can't be read, so it needs a checkpoint that includes it.
      this.#group.trace({ name: 'teach-failed', level: 'warn', fields: { reason: String(error) } });
      this.#checkpoints.offer(to, (next ?? from) + 1);
    } finally {
      this.#busy.delete(to);
    }
  }

  /** Returns a checkpoint that lets a peer vote much sooner than the log from this instance on, or null. */
  #shortcutFrom(from: InstanceId): CheckpointLabel | null {
    const { logCache, replicated } = this.#group;
    const { replayBytesMax = REPLAY_BYTES_MAX } = this.#group.settings;
    const { marks } = replicated.metadata;
    const bytes = marks.bytesFrom(from);
    // A new server has no readers that would miss the skipped changes.
    const bytesMax = from === 0 ? replayBytesMax / 2 : replayBytesMax;
    if (logCache.lastChosen + 1 - from <= REPLAY_INSTANCES_MAX && bytes <= bytesMax) return null;
    const [checkpoint] = this.#checkpoints.sendable;
    if (checkpoint === undefined || checkpoint.instance < from) return null;
    return SHORTER_FACTOR * checkpoint.bytes <= bytes - marks.bytesFrom(checkpoint.instance + 1) ? checkpoint : null;
  }

  async #teach(to: NodeId, first: InstanceId, entries: readonly TaughtEntry[]): Promise<void> {
    const { clock, logCache, loop, pings } = this.#group;
    const open = logCache.lastChosen + 1;
    const isLarge = entries.reduce((bytes, { value }) => bytes + value.bytes.length, 0) >= LARGE_BYTES;
    if (isLarge) {
      // The announcement (awaited-page.ts) needs its own frame, or it would arrive with the page.
      loop.send(to, { type: 'teach', open, entries: [] });
      await new Promise<void>((resolve) => clock.defer(resolve));
    }
    loop.send(to, { type: 'teach', open, entries });
    if (!isLarge) return;
    const page = { first, end: first + entries.length };
    this.#underWay.set(to, page);
    void pings.roundTrip(to).then(() => this.#underWay.get(to) === page && this.#underWay.delete(to));
  }
}
