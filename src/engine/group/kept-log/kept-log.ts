// Reads the kept log of a group, from this node's store or from any other member. An instance that no member can read is lost, but that's
// only the answer to one read, and nothing is deleted for it.
//
// The other files in this folder:
//
//   bounds.ts         where the kept log begins, and what may be deleted. Read this first.
//   stored-log.ts     what this node has, with the marks in gaps.ts
//   trimmer.ts        deletes its oldest records
//   copy-tracker.ts   what the other members have
//   backfill.ts       copies the older entries that this node lacks, with read-ahead.ts and log-fetcher.ts
//   catch-up.ts       sends the newest entries to a member that lags, which waits for them in awaited-page.ts
import type { Entry } from '../../../core/effects.js';
import type { InstanceId, NodeId } from '../../../core/ids.js';
import { InvariantBroken } from '../../../core/invariant.js';
import { TEACH_ENTRIES_MAX } from '../../../core/limits.js';
import { pageIn, streamValuesIn } from '../../../state/format/batch.js';
import { isHole, readPage } from '../../../state/format/stream-page.js';
import type { LogMark } from '../../../state/metadata/log-marks.js';
import type { ReplicatedState } from '../../../state/replicated-state.js';
import { InstanceLost, nullIfRefused, PaxmeshError } from '../../errors.js';
import { clipRanges, type InstanceRange, type VariableWrite } from '../../log-store.js';
import type { LogRequest } from '../../messages.js';
import { describeRange, END_OF_LOG, rangeAt, rangesOf, unionOf, without } from '../../ranges.js';
import { sleep } from '../../sleep.js';
import type { GroupComponents } from '../group-components.js';
import type { GroupHealth } from '../guards/group-health.js';
import { isChain } from '../log/checksum.js';
import { DELETE_NOTHING, type LogBounds, type LogDemands, type LogIndex, logBounds } from './bounds.js';
import { type LogFetcher, REQUESTS_MAX } from './log-fetcher.js';
import { type StoredLog, UNKNOWN } from './stored-log.js';

/** What this component uses. */
interface Uses extends Pick<GroupComponents, 'clock' | 'logCache' | 'loop' | 'replicated' | 'trace'> {
  readonly health: GroupHealth;
  readonly logFetcher: LogFetcher;
  readonly storedLog: StoredLog;
  /** Called when a read had to get an entry from another member, although this node should have it. */
  foundElsewhere(): void;
  /** Resolves when this node has applied everything that was chosen before the call. */
  barrier(): Promise<unknown>;
}

/** This variable stores the instance below which the log has expired. Like the copy in a checkpoint, it can be out of date. */
export const FORGOTTEN_VARIABLE = 'forgotten';

interface Forgotten {
  /** The log below this instance has expired. */
  readonly before: InstanceId;
  /** The last chosen instance when the node decided that. In an earlier state, streams might still need that part of the log. */
  readonly asOf: InstanceId;
}

export function forgottenIn(variables: ReadonlyMap<string, string>): Forgotten {
  const { before = 0, asOf = -1 } = JSON.parse(variables.get(FORGOTTEN_VARIABLE) ?? '{}');
  return { before, asOf };
}

type ReadBounds = Pick<LogBounds, 'firstKept' | 'firstRetained' | 'firstValue'>;

/** Instances that neither this node nor any member that answered can read. */
interface Missing extends InstanceRange {
  /** Whether all members have answered, and they are known to be the current ones. A copy of the log can then skip these instances. */
  readonly canSkip: boolean;
  /** Whether this node also knows that their values weren't moved. Only then may a reader be told that they're lost. */
  readonly isLost: boolean;
  readonly isAnyDown: boolean;
}

/** The maximum number of concurrent reads for other nodes. */
const ANSWERS_MAX = 4 * REQUESTS_MAX;
/** A warning names this many holes. */
const NAMED_MAX = 5;
/** No loss is confirmed during a change of members, so a read asks again after each of these pauses. */
const RETRY_MS = [20, 100, 500];

export class KeptLog {
  readonly #group: Uses;
  readonly #index: LogIndex;
  /** The instances that all members lacked when they were last asked. */
  #lost: readonly InstanceRange[] = [];
  /** What this node had forgotten before it restarted, until its state has reached that point again. See `loaded`. */
  #deferred: Forgotten | null = null;
  #answers = 0;
  #cached: { end: LogMark; logStart: InstanceId; forgottenBefore: InstanceId; bounds: ReadBounds } | null = null;

  constructor(group: Uses) {
    this.#group = group;
    this.#index = indexOf(group.replicated);
  }

  /** Returns the current bounds of the log, given what the node needs of it. */
  boundsFor(demands: LogDemands): LogBounds {
    return logBounds(this.#index, this.#group.logCache.logStart, demands);
  }

  /** The bounds that don't depend on checkpoints, holds or space. They're cached, because each follower needs them for each commit. */
  get bounds(): ReadBounds {
    const { logCache, replicated } = this.#group;
    const { logStart } = logCache;
    const { forgottenBefore } = this.#index;
    // Each change of the state replaces this mark.
    const { end } = replicated.metadata.marks;
    const cached = this.#cached;
    if (cached?.end === end && cached.logStart === logStart && cached.forgottenBefore === forgottenBefore)
      return cached.bounds;
    this.#cached = { end, logStart, forgottenBefore, bounds: this.boundsFor(DELETE_NOTHING) };
    return this.#cached.bounds;
  }

  /** See LogBounds. */
  get firstKept(): InstanceId {
    return this.bounds.firstKept;
  }

  /** The first instance that this node should copy. That excludes what it had given up before it restarted (see `loaded`). */
  get firstToCopy(): InstanceId {
    return Math.max(this.firstKept, this.#deferred?.before ?? 0);
  }

  /** Whether the log in this node's store goes back as far as it should. It can still have holes. */
  get isComplete(): boolean {
    const { lastChosen, storeStart } = this.#group.logCache;
    return this.firstKept >= Math.min(storeStart, lastChosen + 1);
  }

  /** The holes and the damaged records that this node knows of in the kept part of its store. */
  get unreadable(): readonly InstanceRange[] {
    const { unreadable } = this.#group.storedLog;
    return unreadable.length === 0 ? unreadable : clipRanges(unreadable, { first: this.firstKept, end: END_OF_LOG });
  }

  /** Size of the log on this node from the first kept value on. */
  get keptBytes(): number {
    return this.storedBytesFrom(this.bounds.firstValue);
  }

  /** Returns the size of the log on this node from this instance on, including its detached parts. */
  storedBytesFrom(first: InstanceId): number {
    const { logCache, replicated, storedLog } = this.#group;
    const stored = [...storedLog.detached, { first: logCache.logStart, end: END_OF_LOG }];
    return replicated.metadata.marks.bytesIn(clipRanges(stored, { first, end: END_OF_LOG }), 'diskBytes');
  }

  /** About how much of the kept log this node still has to copy. */
  get missingBytes(): number {
    const { logCache, storedLog } = this.#group;
    const older = without([{ first: this.firstKept, end: logCache.logStart }], storedLog.detached);
    const bytes = this.bytesOf(without([...older, ...this.unreadable], this.#lost));
    return this.isComplete ? bytes : Math.max(1, bytes);
  }

  /** Estimates the size of a copy of these parts of the log. */
  bytesOf(ranges: readonly InstanceRange[]): number {
    return this.#group.replicated.metadata.marks.bytesIn(ranges, 'bytes');
  }

  /** A warning that names the lost instances, or null if there are none or they would have expired by now. */
  get loss(): string | null {
    const lost = this.#amongValues(this.#lost);
    return lost.length === 0 ? null : `values-lost: ${this.#describeLoss(lost)}`;
  }

  #amongValues(ranges: readonly InstanceRange[]): readonly InstanceRange[] {
    return ranges.length === 0 ? ranges : clipRanges(ranges, { first: this.bounds.firstValue, end: END_OF_LOG });
  }

  #describeLoss(lost: readonly InstanceRange[]): string {
    const named = lost.slice(0, NAMED_MAX).map((range) => describeRange(this.#idsOf(range)));
    const more = lost.length > NAMED_MAX ? ` and ${lost.length - NAMED_MAX} more holes` : '';
    return `no member can read ${named.join(', ')}${more}; the rest of the log is not affected`;
  }

  #idsOf({ first, end }: InstanceRange): InstanceRange {
    const { skipped } = this.#group.replicated.metadata;
    return { first: skipped.idOf(first), end: skipped.idOf(end) };
  }

  /**
   * Called at start, before the log is applied.
   *
   * A node trims the values of streams after it has applied their move. But it can restart with the trim and without the move, because
   * its disk only has a vote for the move, or a damaged record of it:
   *
   *                     firstOfStreams           before                     applied   asOf
   *                           |                     |                          |       |
   *       --------------------+---v----v------v-----[======= the store ========+==== move?
   *
   * If that state said that the log below `before` had expired, the values (v) would seem to be gone for good. A reader from `earliest`
   * would skip them without noticing, and a peer that installs a checkpoint of this state would delete its own copies.
   *
   * So the part that streams need is only forgotten again when the state has reached `asOf`. Until then it's a part of the kept log that
   * this node lacks, like after an install. A read asks the other members for it, and learns the move that way (`#knowsMovesBefore`).
   * But the node doesn't copy it, because that would put erased values back on its disk.
   */
  loaded(variables: ReadonlyMap<string, string>): void {
    const { logCache } = this.#group;
    const { before, asOf } = forgottenIn(variables);
    this.#deferred = { before: Math.min(before, logCache.logStart), asOf };
    this.applied();
  }

  /** Called after each applied entry. */
  applied(): void {
    if (this.#deferred === null) return;
    const { replicated } = this.#group;
    const { before, asOf } = this.#deferred;
    const isDue = replicated.applied >= asOf;
    replicated.metadata.forgetBelow(isDue ? before : Math.min(before, this.#firstOfStreams));
    if (isDue) this.#deferred = null;
  }

  /** Called when a peer's checkpoint has replaced the state, which includes what that peer has forgotten. */
  stateReplaced(): void {
    this.#deferred = null;
  }

  /** The first instance that streams might need. `keepStreams` can have been turned on in a part of the log that isn't applied here yet. */
  get #firstOfStreams(): InstanceId {
    return this.#group.replicated.firstOfStreams({ keepStreams: true });
  }

  /** Must only be called if the log below `before` has expired, or contains no value that must be kept. */
  forgetBelow(before: InstanceId): void {
    const { loop, replicated } = this.#group;
    replicated.metadata.forgetBelow(before);
    loop.writeVariable(FORGOTTEN_VARIABLE, this.#forgotten, false);
  }

  /**
   * Resolves when this node's disk says that the log before `firstKept` has expired. Otherwise, after a crash, the node might copy those
   * entries back from a member that still has them.
   *
   * This also proves that the trims so far are on disk, which the ranges in memory don't, because they change before the store does.
   * After a failed trim, the store refuses writes until it is reopened. A write that was queued during that time would succeed on the
   * reopened store, which still has the entries, so a suspended group is refused here.
   */
  async forgetDurably(): Promise<void> {
    const { loop } = this.#group;
    if (loop.replica === null) throw new Error('the store failed or the group stopped before its trim was on disk');
    this.forgetBelow(this.firstKept);
    await loop.writeDurably(this.forgottenVariable);
  }

  /** The write that stores how far the log has expired by now. */
  get forgottenVariable(): VariableWrite {
    return { type: 'variable', name: FORGOTTEN_VARIABLE, json: JSON.stringify(this.#forgotten) };
  }

  get #forgotten(): Forgotten & { readonly version: -1 } {
    return { version: -1, before: this.#index.forgottenBefore, asOf: this.#group.logCache.lastChosen };
  }

  /**
   * Like LogCache.read, from `firstKept` on. The entries end before a hole. Throws InstanceLost, or catching-up while a member that
   * doesn't answer might have the instance.
   */
  async read(from: InstanceId, limit: number, bytesMax: number): Promise<readonly Entry[]> {
    const { foundElsewhere, logCache, logFetcher, replicated, storedLog } = this.#group;
    if (limit <= 0 || from > logCache.lastChosen || (from < logCache.logStart && from < this.firstKept)) return [];
    let found = await this.find(from, limit, bytesMax);
    for (const ms of RETRY_MS) {
      if (!('isLost' in found) || found.isLost || found.isAnyDown || from < this.firstKept) break;
      await sleep(this.#group.clock, ms);
      found = await this.find(from, limit, bytesMax);
    }
    if (!('isLost' in found)) {
      if (rangeAt(storedLog.unreadable, from) !== undefined) foundElsewhere();
      return found;
    }
    if (logFetcher.isClosed) throw new PaxmeshError('catching-up', 'this node no longer hosts the group; try again');
    // It was trimmed in the meantime.
    if (from < this.firstKept) return [];
    const range = { first: from, end: found.end };
    if (found.isLost) throw new InstanceLost(range, this.#idsOf(range));
    const lack = `this node does not have instance ${replicated.metadata.skipped.idOf(from)}, and no member has sent it`;
    const advice = found.isAnyDown
      ? 'start those that are down, or remove them with force if they are gone for good'
      : 'there might be newer members, so try again when paxmesh status shows that all nodes are ready';
    throw new PaxmeshError('catching-up', `${lack}; ${advice}`);
  }

  /** Returns at least one chosen entry from `from` on, or else the instances around it that can't be read. */
  async find(from: InstanceId, limit: number, bytesMax: number): Promise<readonly Entry[] | Missing> {
    // If the store has failed, the other members are asked before the error is thrown.
    const own = await this.#group.storedLog.read(from, limit, bytesMax).catch(unlessBroken([]));
    const found = own.length > 0 ? own : await this.#search(from, Math.min(limit, TEACH_ENTRIES_MAX));
    if ('isLost' in found) this.#missed(found);
    else if (this.#lost.length > 0) this.#lost = without(this.#lost, rangesOf(found));
    return found;
  }

  async #search(from: InstanceId, limit: number): Promise<readonly Entry[] | Missing> {
    const { logCache, logFetcher, storedLog } = this.#group;
    const { membersSince } = logFetcher;
    const lacking = new Map<NodeId, InstanceRange>();
    const votes: Entry[] = [];
    let forgottenBefore = 0;
    let isAnyDown = false;
    for (const peer of logFetcher.members) {
      const reply = await logFetcher.ask(peer, from, Math.min(limit, logCache.lastChosen + 1 - from));
      isAnyDown ||= reply === null;
      if (reply === null) continue;
      if (reply.entries.length > 0) return reply.entries;
      if (reply.lacks !== null && rangeAt([reply.lacks], from) !== undefined) lacking.set(peer, reply.lacks);
      votes.push(...reply.votes.filter(({ instance }) => instance === from));
      forgottenBefore = Math.max(forgottenBefore, reply.forgottenBefore);
    }
    const own = await storedLog.holding(from, limit);
    if (own.entries.length > 0) return own.entries;
    const chosen = await this.#chosenAmong([...votes, ...own.votes]);
    if (chosen !== null && chosen.length > 0) return chosen;
    const all = [own.lacks ?? { first: from, end: from + 1 }, ...lacking.values()];
    const [first, end] = [Math.max(...all.map(({ first }) => first)), Math.min(...all.map(({ end }) => end))];
    const haveAllAnswered = own.lacks !== null && logFetcher.members.every((id) => lacking.has(id));
    const areMembersCurrent = logFetcher.wouldKnowOfChange && logFetcher.areUnchangedSince(membersSince);
    const isNowhere = haveAllAnswered && areMembersCurrent && chosen !== null;
    // Before the instances up to `goneEnd` count as trimmed or lost, this node must know whether their values were moved.
    const goneEnd = isNowhere ? end : Math.min(end, forgottenBefore, logCache.logStart);
    const isKnown = goneEnd <= Math.max(first, this.firstKept) || (await this.#knowsMovesBefore(goneEnd));
    // Instances count as trimmed instead of lost if they have expired on another member. So do those before the first value, because a
    // member that leaves only waits for its values to be copied. All older ones go with them, even if this node still has some: it only
    // keeps those because the retention was raised after they had expired.
    const expiredBefore = Math.max(forgottenBefore, isNowhere ? this.bounds.firstValue : 0);
    const trimmedEnd = Math.min(end, expiredBefore, logCache.logStart);
    const isTrimmed = Math.max(first, this.firstKept) < trimmedEnd;
    if (isTrimmed && isKnown) this.forgetBelow(trimmedEnd);
    // A copy may pass a hole without a majority, because that deletes nothing, and the hole is filled if the entries turn up. It may not
    // pass what another member has trimmed, or it would record a hole where it should learn a move.
    const canSkip = isNowhere && (isKnown || !isTrimmed);
    return { first: Math.max(first, this.firstKept), end, canSkip, isLost: canSkip && isKnown, isAnyDown };
  }

  /**
   * Returns whether this node's state is recent enough to decide about a part of the log that other members no longer have. If streams
   * need that part, their values have probably been moved or deleted since, and this node must apply that first. Otherwise it would
   * delete its older records without knowing that it lacks the pages that replace them. Or it would report the values as lost, because
   * after a crash, no member might remember why it has trimmed them.
   */
  async #knowsMovesBefore(end: InstanceId): Promise<boolean> {
    return end <= this.#firstOfStreams || (await this.#group.barrier().catch(nullIfRefused)) !== null;
  }

  /**
   * Returns the one among these votes for an instance that was chosen, if any, or null if that can't be told yet. Each entry's checksum
   * covers all earlier values, so only the chosen value leads to the checksum of the next entry, or of a checkpoint that ends with it.
   * The next entry can be a vote itself, which is proved in the same way.
   */
  async #chosenAmong(votes: readonly Entry[]): Promise<readonly Entry[] | null> {
    const { logCache, loop } = this.#group;
    if (votes[0] === undefined) return [];
    const after = votes[0].instance + 1;
    const { open, checksum } = loop.replica ?? {};
    if (open === after) return votes.filter((vote) => vote.checksum === checksum).slice(0, 1);
    if (after > logCache.lastChosen) return null;
    const next = await this.find(after, 1, 1);
    if ('isLost' in next) return next.canSkip ? [] : null;
    return votes.filter((vote) => isChain([vote, ...next])).slice(0, 1);
  }

  #missed({ first, end, isLost }: Missing): void {
    if (!isLost || first >= end || this.#group.logFetcher.isClosed) return;
    const news = this.#amongValues(without([{ first, end }], this.#lost));
    this.#lost = clipRanges(unionOf(this.#lost, [{ first, end }]), { first: this.firstKept, end: END_OF_LOG });
    if (news.length > 0)
      this.#group.trace({ name: 'values-lost', level: 'error', fields: { detail: this.#describeLoss(news) } });
  }

  /** Only reads the store of this node, so that requests never go around in a circle. */
  async asked(peer: NodeId, { id, from, limit, membersSince }: LogRequest): Promise<void> {
    const { health, logFetcher, loop, storedLog } = this.#group;
    if (this.#answers >= ANSWERS_MAX || loop.replica === null || health.isCorrupt) return;
    this.#answers++;
    const holding = await storedLog.holding(from, limit).catch(unlessBroken(UNKNOWN));
    const movedChecksum = holding.lacks === null ? null : await this.#movedChecksum(from).catch(unlessBroken(null));
    this.#answers--;
    // A peer with an outdated membership must not get a confirmation, or it would report a loss without asking the new members.
    const lacks = logFetcher.areUnchangedSince(membersSince) ? holding.lacks : null;
    const { forgottenBefore } = this.#index;
    loop.send(peer, { type: 'log-reply', id, ...holding, lacks, forgottenBefore, movedChecksum });
  }

  /** Returns the checksum of an instance from the page that has its values of streams, or null if this store has no such page. */
  async #movedChecksum(instance: InstanceId): Promise<number | null> {
    const { replicated, storedLog } = this.#group;
    const { skipped } = replicated.metadata;
    const first = skipped.idOf(instance);
    const [row] = replicated.features.archive?.pagesFrom(first) ?? [];
    if (row === undefined || row.first > first) return null;
    const [entry] = await storedLog.read(skipped.numberOf(row.instance), 1, 1);
    const page = entry && pageIn(entry.value.bytes);
    const [piece] = page === undefined ? [] : readPage(page, { first, end: first + 1 });
    return piece === undefined || isHole(piece) ? null : piece.checksum;
  }

  /**
   * Finds out whether this node's open vote was chosen, before it installs a checkpoint of `through`. After a restart, the last value that
   * a follower has applied is such a vote (stored-log.ts). If its values of streams were moved since, the next instance is trimmed
   * everywhere and can't prove it. A recovery from this node would then lose them, until it has copied their page.
   */
  async proveOpenVote(through: InstanceId): Promise<void> {
    const { logFetcher, storedLog } = this.#group;
    const vote = await storedLog.readOpenVote().catch(unlessBroken(undefined));
    if (vote === undefined || vote.instance > through || streamValuesIn(vote.value.bytes).length === 0) return;
    for (const peer of logFetcher.members) {
      const reply = await logFetcher.ask(peer, vote.instance, 1);
      const checksum = reply?.entries[0]?.checksum ?? reply?.movedChecksum ?? null;
      if (checksum === vote.checksum) storedLog.wasChosen(vote);
      if (checksum !== null) return;
    }
  }
}

/** The state replaces its metadata when it installs a checkpoint, so nothing is read in advance. */
function indexOf(state: ReplicatedState): LogIndex {
  return {
    get retention() {
      return state.settings.retention;
    },
    get forgottenBefore() {
      return state.metadata.refusals.forgottenBefore;
    },
    get firstAfterRestore() {
      return state.metadata.skipped.firstAfterRestore;
    },
    expiredBefore: (retention, bytesMax) => state.expiredBefore(retention, bytesMax),
    nextValue: (from) => state.nextValue(from),
  };
}

/** Returns a handler that turns a failure of the store into this result. */
function unlessBroken<T>(result: T): (error: unknown) => T {
  return (error) => {
    if (error instanceof InvariantBroken) throw error;
    return result;
  };
}
