// Moves the old values of streams into pages, one page after the other, whenever round-planner.ts says so.
//
// That's the master's job. But only each node knows how full its own store is, and a group on full stores can't renew its lease. So a node
// that's short of space starts a round itself if it sees no other node do so. Two rounds at once only waste some work, because a move is
// refused if another one came first. A round keeps nothing but its end in memory, so it can stop anywhere, and the next one continues there.
import { messageOf } from '../../../base/message-of.js';
import type { InstanceId, Millis } from '../../../core/ids.js';
import { InvariantBroken } from '../../../core/invariant.js';
import type { Draft } from '../../../state/state-machine.js';
import { ARCHIVE, packMove, type StreamArchive } from '../../../state/stream-archive.js';
import { PaxmeshError } from '../../errors.js';
import { ROOM } from '../../loop/store-capacity.js';
import type { Timer } from '../../ports.js';
import { poll, sleep } from '../../sleep.js';
import type { GroupComponents } from '../group-components.js';
import type { GroupHealth } from '../guards/group-health.js';
import type { KeptLog } from '../kept-log/kept-log.js';
import type { Trimmer } from '../kept-log/trimmer.js';
import type { BuiltMove, MoveBuilder } from './move-builder.js';
import type { Originals } from './originals.js';
import type { RoundPlanner } from './round-planner.js';

/** What this component uses. */
interface Uses
  extends Pick<GroupComponents, 'admission' | 'capacity' | 'clock' | 'fatal' | 'replicated' | 'trace' | 'tracker'> {
  readonly health: GroupHealth;
  readonly keptLog: KeptLog;
  readonly master: { readonly isSelf: boolean };
  readonly moveBuilder: MoveBuilder;
  readonly originals: Originals;
  readonly planner: RoundPlanner;
  readonly proposals: { submitSystem(machine: string, draft: Draft): Promise<unknown> };
  readonly trimmer: Trimmer;
}

/** The planner is asked at most this often. */
const CHECK_MS = 50;
/** A node that isn't master waits this long for the moves of another one, and as long again for each voter ahead of it. */
const STAND_IN_MS = 1000;
/** Pause after a round that has failed. Doubles up to the maximum. */
const RETRY_MS = 500;
const RETRY_MS_MAX = 30_000;
/** A change of master can fail a round, so it only takes a warning after this many failures in a row. */
const SILENT_FAILURES_MAX = 2;
/** How long a move on a full store waits until trimming has freed the space of the earlier ones. */
const SPACE_MS_MAX = 5000;
/** Another node's round counts as over after this long without a move. */
const QUIET_MS = 250;
/** A round gives up when this many of its moves in a row were refused, although no other node has made one. */
const REFUSALS_MAX = 20;

export class Mover {
  readonly #group: Uses;
  #timer: Timer | null = null;
  /** Resolves when the running work has ended. Null while there is none. */
  #running: Promise<unknown> | null = null;
  #isConsiderDue = false;
  #failures = 0;
  /** The last change of the archive, and since when this node has needed a round without seeing another change. */
  #waiting: { readonly changedAt: InstanceId; readonly since: Millis } | null = null;
  #isClosed = false;

  constructor(group: Uses) {
    this.#group = group;
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
  }

  /** Starts a round soon, if one is due. Called after each entry, so it must be cheap. */
  consider(afterMs = CHECK_MS): void {
    if (this.#timer !== null || this.#isClosed) return;
    const archive = this.#group.replicated.features.archive;
    if (archive === undefined || archive.heldFrom === Infinity) return;
    this.#isConsiderDue = this.#running !== null;
    if (this.#isConsiderDue) return;
    this.#timer = this.#group.clock.after(afterMs, () => {
      this.#timer = null;
      void this.#alone(() => this.#work());
    });
  }

  /** Releases the log up to this id, however little that gains. Throws if that isn't possible now. */
  moveBefore(end: InstanceId): Promise<void> {
    return this.#alone(() => this.#round(end, () => true));
  }

  async #alone(work: () => Promise<void>): Promise<void> {
    while (this.#running !== null) await this.#running;
    const done = work();
    this.#running = done.catch(() => undefined);
    try {
      await done;
    } finally {
      this.#running = null;
      if (this.#isConsiderDue) this.consider(this.#failures === 0 ? CHECK_MS : this.#retryMs);
    }
  }

  get #retryMs(): Millis {
    return Math.min(RETRY_MS * 2 ** (this.#failures - 1), RETRY_MS_MAX);
  }

  /** The state replaces its archive when it installs a checkpoint. Null while nothing may be moved. */
  get #archive(): StreamArchive | null {
    const { features, settings } = this.#group.replicated;
    const { keepStreams, trimming } = settings.retention;
    return (keepStreams && trimming === 'running' && !this.#isClosed ? features.archive : undefined) ?? null;
  }

  async #work(): Promise<void> {
    const { clock, fatal, health, master, originals, planner, trace } = this.#group;
    try {
      if (originals.isSearchDue) await this.#restorePages();
      const archive = this.#archive;
      if (archive === null || !health.isCaughtUp || !this.#isInCharge(archive)) return;
      const end = await planner.plan(archive);
      this.#isConsiderDue ||= clock.now() < planner.restUntil;
      if (end !== null) await this.#round(end, (isRefused) => master.isSelf || (!isRefused && planner.needsSpace));
      this.#failures = 0;
    } catch (error) {
      if (error instanceof InvariantBroken) fatal(error);
      this.#isConsiderDue = true;
      if (++this.#failures > SILENT_FAILURES_MAX && !this.#isClosed)
        trace({ name: 'move-failed', level: 'warn', fields: { reason: messageOf(error) } });
    }
  }

  #isInCharge({ changedAt }: StreamArchive): boolean {
    const { admission, clock, master, planner, tracker } = this.#group;
    if (master.isSelf) return true;
    // A node that drops entries doesn't know the present archive.
    if (!planner.needsSpace || admission.hasDropped) {
      this.#waiting = null;
      return false;
    }
    if (this.#waiting?.changedAt !== changedAt) this.#waiting = { changedAt, since: clock.now() };
    return clock.now() >= this.#waiting.since + STAND_IN_MS * (1 + tracker.rank);
  }

  /** `mayContinue` is asked after each move, with whether that was refused. */
  async #round(end: InstanceId, mayContinue: (isRefused: boolean) => boolean): Promise<void> {
    const { keptLog, master, moveBuilder, planner, replicated, trace } = this.#group;
    const written = { pages: 0, bytes: 0 };
    try {
      for (let refusals = 0; refusals < REFUSALS_MAX; ) {
        const archive = this.#archive;
        // Without pages, there's nothing to move in a part that was trimmed while `keepStreams` was off.
        const firstKept = archive?.range === null ? replicated.metadata.skipped.idOf(keptLog.firstKept) : 0;
        if (archive === null || Math.max(archive.heldFrom, firstKept) >= end) return;
        const move = await moveBuilder.next(archive, end);
        await this.#awaitSpace(move);
        const isApplied = await this.#commit(move);
        const isOvertaken = !isApplied && this.#archive?.changedAt !== move.basis;
        refusals = isApplied || isOvertaken ? 0 : refusals + 1;
        written.pages += Number(isApplied);
        written.bytes += isApplied ? move.page.length : 0;
        if (!mayContinue(!isApplied)) return;
        if (isOvertaken && !master.isSelf) await this.#awaitOtherRound();
      }
      throw new PaxmeshError('overloaded', 'the streams keep changing while their values are moved; try again');
    } finally {
      if (written.pages > 0) {
        planner.forget();
        trace({ name: 'streams-moved', level: 'info', fields: written });
      }
    }
  }

  /** Resolves when the archive has stopped changing. Competing with another node's round would only slow that down. */
  async #awaitOtherRound(): Promise<void> {
    for (let seen: InstanceId | undefined; seen !== this.#archive?.changedAt; await sleep(this.#group.clock, QUIET_MS))
      seen = this.#archive?.changedAt;
  }

  /**
   * A full store can have live values before its garbage, which must be moved first, although that gains nothing yet. So moves borrow
   * from the reserve, and wait for the trims that pay it back. A move that frees more than it writes can also use the rest of the reserve,
   * as far as the deletion of a stream can.
   */
  async #awaitSpace({ page, freedBytes }: BuiltMove): Promise<void> {
    const { capacity, clock, planner, trimmer } = this.#group;
    const gains = freedBytes > 2 * page.length;
    const fits = () => {
      if (this.#isClosed || capacity.hasRoomFor(page.length)) return true;
      trimmer.consider(true);
      if (trimmer.isTrimming || !planner.needsSpace || capacity.roomFor(0) < ROOM.removals) return false;
      return gains || (capacity.canLend(page.length) && capacity.isNextToMove(trimmer));
    };
    if (!(await poll(clock, fits, clock.now() + SPACE_MS_MAX)))
      throw new PaxmeshError(
        'store-unavailable',
        'the store is too full for the next page; add space, delete streams, or make sure that no group has its trimming paused',
      );
  }

  /** Returns false if the move was refused, because the archive or the streams have changed. */
  async #commit({ basis, dropped, page }: BuiltMove): Promise<boolean> {
    const { proposals, replicated } = this.#group;
    // A refusal from the log would take an instance, which a full store can't spare.
    if (this.#isClosed || replicated.features.archive?.changedAt !== basis) return false;
    try {
      await proposals.submitSystem(ARCHIVE, { encoding: 'base64', bytes: packMove({ basis, dropped, page }) });
      return true;
    } catch (error) {
      if (error instanceof PaxmeshError && error.code === 'precondition-failed') return false;
      throw error;
    }
  }

  /** Replaces the pages whose missing values this node still has: see originals.ts. This also runs while trimming is paused. */
  async #restorePages(): Promise<void> {
    const { moveBuilder, originals, replicated, trace, trimmer } = this.#group;
    await originals.releaseAfter(async () => {
      for (let next = 0, refusals = 0; !this.#isClosed; ) {
        const { archive } = replicated.features;
        const row = archive && firstOf(archive.pagesFrom(next), (each) => originals.isSuspect(each));
        if (archive === undefined || row === undefined) return;
        const move = await moveBuilder.restoring(archive, row);
        if (move === null) next = row.end;
        else if (await this.#commit(move)) {
          trace({ name: 'page-restored', level: 'info', fields: { first: row.first, end: move.end } });
          next = move.end;
        } else if (++refusals >= REFUSALS_MAX)
          throw new Error('other nodes are moving the pages that this one restores');
      }
    });
    trimmer.consider();
  }
}

function firstOf<Item>(items: Iterable<Item>, matches: (item: Item) => boolean): Item | undefined {
  for (const item of items) if (matches(item)) return item;
  return undefined;
}
