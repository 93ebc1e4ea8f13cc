// Tracks which members have which kept values on their disks.
//
// A node votes before it has copied the older log (backfill.ts), so a connected voter isn't necessarily a copy. Members therefore
// report what they have stored, and four decisions depend on these reports:
//
//   hasEnoughCopiesWithout   May this node evict values? Only if a majority of the other voters has them.
//   mayRemove                May the master remove a member? The same, and no other group may need it.
//   mayStop, lastCopy        May this node exit? If its disk is about to be deleted, only if a voter that stays has its values.
//   ready                    May the operator replace the next server? Only if this node has all that the others have reported.
//
// Reports are sent on request, not periodically. These methods answer immediately from the reports so far, and request new ones
// if the answer is no, so callers must keep calling until it's yes.
//
// The main danger is that two nodes each delete their copy because the other has one. Three rules prevent that in
// `hasEnoughCopiesWithout`:
//
// 1. A report only counts if it answers a request that was sent after the decision began, and for EXPIRY_MS after it arrived.
//    Request ids increase, so this needs no common clock.
// 2. A report doesn't count if its sender is short of space, leaving or stopping, because that node might delete its copy next.
// 3. A node that reports a copy that counts starts its own decision over, because the peer might be relying on it by now.
import type { InstanceId, Millis, NodeId } from '../../../core/ids.js';
import { isLeaving, isOutgoing, type Membership, memberOf, quorumOf, votersOf } from '../../../core/membership.js';
import { clipRanges, fieldOf, type InstanceRange } from '../../log-store.js';
import type { StoredReport, StoredRequest } from '../../messages.js';
import { common, without } from '../../ranges.js';
import type { ReadyCheck } from '../../views.js';
import type { GroupComponents } from '../group-components.js';
import type { GroupHealth } from '../guards/group-health.js';
import type { Backfill } from './backfill.js';
import type { KeptLog } from './kept-log.js';
import type { StoredLog } from './stored-log.js';

/** What this component uses. */
interface Uses
  extends Pick<
    GroupComponents,
    | 'capacity'
    | 'clock'
    | 'firstNumber'
    | 'logCache'
    | 'loop'
    | 'name'
    | 'needsOfOthers'
    | 'placement'
    | 'replicated'
    | 'self'
    | 'tracker'
  > {
  readonly backfill: Backfill;
  readonly health: GroupHealth;
  readonly keptLog: KeptLog;
  readonly storedLog: StoredLog;
}

type Ranges = readonly InstanceRange[];
type Report = Omit<StoredReport, 'type' | 'id'>;

/** The backoff of a caller that is waiting for reports: when it began to wait, and when the next requests may be sent. */
interface Wait {
  readonly since: Millis;
  askAt: Millis;
}

/**
 * A pending decision to do without one member's copy. It starts over when the member list changes, or when the caller stops
 * asking.
 */
interface Decision extends Wait {
  readonly membership: Membership;
  /** Id of the first request since the decision began. Answers to earlier requests don't count. */
  readonly firstId: number;
  /**
   * The end of the log when the decision began. Later instances aren't waited for, because the reports of a busy group would
   * never catch up.
   */
  readonly end: InstanceId;
  checkedAt: Millis;
}

/** This node's attempt to stop, from the first call of `lastCopy` on. */
interface Stop extends Wait {
  /** Id of the first request since the stop began. */
  readonly firstId: number;
  /** Whether this node was a voter when the stop began, or had given up its vote in an earlier stop that didn't finish. */
  readonly hadVote: boolean;
  /** The version of the first member list during this stop in which this node isn't a voter, or null while it is one. */
  votedUntil: InstanceId | null;
}

/** Records that this node was told to stop and isn't expected back, and that its values haven't been confirmed yet. */
const HANDOVER_VARIABLE = 'handover';

/**
 * A wait can last for days, and every group might be waiting. So the pause between requests is this share of the time waited so far,
 * within these limits.
 */
const PAUSE_SHARE = 1 / 10;
const PAUSE_MS_MIN = 100;
const PAUSE_MS_MAX = 10_000;
/** A report, and a decision that isn't checked again, expire after this time. */
const EXPIRY_MS = 3000;
/** For this long after its start, a node that lacks values waits for all members, because their links come up one by one. */
const CONNECTING_MS = 10_000;
const NONE = Number.POSITIVE_INFINITY;
const MEGABYTE = 1024 * 1024;

export class CopyTracker {
  readonly #group: Uses;
  readonly #startedAt: Millis;
  /** The last report of each other member. */
  readonly #reports = new Map<NodeId, StoredReport & { expiresAt: Millis }>();
  /** The id of the last request that each connected member has sent to this node. */
  readonly #requestIds = new Map<NodeId, number>();
  readonly #decisions = new Map<NodeId, Decision>();
  /**
   * Members whose log differs from this node's. Their reports are ignored, because they have other values under the same
   * instances.
   */
  readonly #diverged = new Set<NodeId>();
  #nextId: number;
  /** For readiness, only reports with this id or a later one count. See `#renewReports`. */
  #firstIdForReadiness = 0;
  /** The backoff of the readiness check. Null until that check first has to wait for reports or values. */
  #readinessWait: Wait | null = null;
  #hasBeenReady = false;
  #stop: Stop | null = null;
  /** See HANDOVER_VARIABLE. */
  #isHandingOver = false;

  constructor(group: Uses) {
    this.#group = group;
    this.#startedAt = group.clock.now();
    this.#nextId = group.firstNumber;
  }

  // ------------------------------------------------------------------------------------ reports

  /** Asks a member right away, so that the first check of readiness already has its report. */
  connected(peer: NodeId): void {
    if (!this.#hasBeenReady && memberOf(this.#group.tracker.current, peer) !== undefined) this.#request(peer);
  }

  membersChanged(former: Membership): void {
    if (former.members.some(({ id }) => memberOf(this.#group.tracker.current, id) === undefined)) this.#renewReports();
  }

  /**
   * Called when a member was removed, or no longer has values that it had. The others might have copied those values since they
   * last reported. From their old reports, it would look as if no member had the values, and a node that lacks them would call
   * itself ready. So readiness needs new reports.
   */
  #renewReports(): void {
    this.#firstIdForReadiness = this.#nextId;
    for (const { id } of this.#group.tracker.current.members) if (this.#reports.has(id)) this.#request(id);
  }

  /** Called when a checksum shows that the peer's log differs from this node's. */
  differs(peer: NodeId): void {
    this.#diverged.add(peer);
    this.#reports.delete(peer);
  }

  disconnected(peer: NodeId): void {
    this.#diverged.delete(peer);
    this.#requestIds.delete(peer);
    const report = this.#reports.get(peer);
    if (report !== undefined) report.expiresAt = 0;
  }

  /** Answers a `stored-request`. `found` lists instances that this node can't read, but another member can. */
  asked(peer: NodeId, { id, found }: StoredRequest): void {
    const { backfill, health, loop, self } = this.#group;
    this.#requestIds.set(peer, id);
    if (loop.replica === null || health.isCorrupt) return;
    if (found.length > 0) backfill.retry();
    const report = this.#ownReport;
    // The peer might now delete its copy because this node has one. So this node must ask again before it deletes its own, or
    // both would.
    if (keepsCopy(report)) this.#decisions.delete(self);
    loop.send(peer, { type: 'stored-report', id, ...report });
    // The peer might have missed this node's own request, because it hadn't opened the group yet.
    if (!this.#reports.has(peer)) this.connected(peer);
  }

  /** Answers the last request of a peer again, with what this node has now. */
  reportAgain(peer: NodeId): void {
    const id = this.#requestIds.get(peer);
    if (id !== undefined) this.asked(peer, { type: 'stored-request', id, found: [] });
  }

  reported(peer: NodeId, report: StoredReport): void {
    const { backfill, clock, firstNumber, keptLog, self, tracker } = this.#group;
    if (this.#diverged.has(peer)) return;
    const former = this.#reports.get(peer);
    // Ignore a report that is older than the last one, or that answers a request from before this node restarted.
    if (report.id < (former?.id ?? firstNumber) || report.id >= this.#nextId) return;
    this.#reports.set(peer, { ...report, expiresAt: clock.now() + EXPIRY_MS });
    for (const known of [this.#reports, this.#decisions])
      for (const id of known.keys()) if (id !== self && memberOf(tracker.current, id) === undefined) known.delete(id);
    // Values that the peer no longer has only matter if this node lacks them. Otherwise a member that keeps evicting would keep
    // this node unready.
    const gone = former === undefined ? [] : goneSince(former, report);
    if (gone.length > 0 && !hasAll(this.#ownReport, gone, gone)) this.#renewReports();
    if (common(keptLog.unreadable, readableIn([report])).length > 0) backfill.retry();
  }

  /** Requests reports from the connected peers among these, unless the backoff says that it's too early. */
  #requestWithBackoff(peers: readonly NodeId[], wait: Wait): void {
    const { clock, self, tracker } = this.#group;
    const now = clock.now();
    if (now < wait.askAt) return;
    wait.askAt = now + Math.min(Math.max(PAUSE_SHARE * (now - wait.since), PAUSE_MS_MIN), PAUSE_MS_MAX);
    for (const peer of new Set(peers)) if (peer !== self && tracker.isLive(peer)) this.#request(peer);
  }

  #request(peer: NodeId): void {
    const lost = this.#reports.get(peer)?.lost ?? [];
    const found = lost.length === 0 ? [] : common(lost, this.#readable);
    this.#group.loop.send(peer, { type: 'stored-request', id: this.#nextId++, found });
  }

  /**
   * The instances that this node or another member can read. Expired reports are left out, because their senders might have found
   * damage since.
   */
  get #readable(): Ranges {
    const now = this.#group.clock.now();
    return readableIn([this.#ownReport, ...[...this.#reports.values()].filter(({ expiresAt }) => now < expiresAt)]);
  }

  get #ownReport(): Report {
    const { capacity, keptLog, replicated, self, storedLog, tracker } = this.#group;
    return {
      firstValue: Math.min(keptLog.bounds.firstValue, replicated.applied + 1),
      stored: storedLog.durable,
      lost: keptLog.unreadable,
      isShort: capacity.isShort,
      isLeaving: this.#isLosingVote(self),
      isStopping: tracker.isStopping(self),
    };
  }

  /** Whether the node has no vote, or is about to lose it, as far as this one knows. */
  #isLosingVote(id: NodeId): boolean {
    const { placement, tracker } = this.#group;
    const { role, successor } = memberOf(tracker.current, id) ?? {};
    if (role !== 'voter' || successor !== undefined) return true;
    if (isLeaving(tracker.current, id)) return true;
    return placement !== null && memberOf(placement.members(), id)?.role !== 'voter';
  }

  /** Whether the node is only still a member because its removal or replacement, in the group or the cluster, isn't finished. */
  #isOutgoing(id: NodeId): boolean {
    const { placement, tracker } = this.#group;
    if (isOutgoing(tracker.current, id)) return true;
    return placement !== null && (placement.isOutgoing(id) || memberOf(placement.members(), id) === undefined);
  }

  // ------------------------------------------------------------------------------------ readiness

  /**
   * Returns the `values` check for /readyz, or nothing if there's nothing to report. The check fails until a majority of the
   * voters has reported, and this node has every kept value that any member has reported. Operators wait for that before they
   * replace the next server.
   *
   * Values that no member has reported aren't waited for, or a last copy on a dead server would keep every node unready. An
   * observer's check never fails. `isReadyOtherwise` says whether the group's other checks pass.
   */
  ready(isReadyOtherwise: boolean): readonly ReadyCheck[] {
    const { capacity, clock, keptLog, logCache, self, tracker } = this.#group;
    const { current } = tracker;
    const { isComplete, missingBytes } = keptLog;
    const name = `${this.#group.name}/values`;
    const role = memberOf(current, self)?.role;
    if (role === undefined || (isComplete && (this.#hasBeenReady || role === 'observer'))) return [];
    const members = current.members.map(({ id }) => id);
    const own = this.#ownReport;
    // While this node is copying, the report of a member that lags doesn't count if it ends before this node's log begins,
    // because it says nothing about the instances in between.
    const hasReported = (id: NodeId) => {
      const report = this.#reports.get(id);
      const stored = report !== undefined && report.id >= this.#firstIdForReadiness ? report.stored : undefined;
      return id === self || (stored !== undefined && (isComplete || (stored.at(-1)?.end ?? NONE) >= logCache.logStart));
    };
    const hasMajority = votersOf(current).filter(({ id }) => hasReported(id)).length >= quorumOf(current);
    const isEarly = !isComplete && clock.now() < this.#startedAt + CONNECTING_MS && !members.every(hasReported);
    const theirs = this.#valuesOf(members);
    const hasTheirs = hasMajority && !isEarly && hasAll(own, theirs, theirs);
    this.#hasBeenReady ||= hasTheirs && isReadyOtherwise;
    if (isComplete && (hasTheirs || !isReadyOtherwise)) return [];
    this.#readinessWait ??= { since: clock.now(), askAt: 0 };
    if (role !== 'observer') this.#requestWithBackoff(members, this.#readinessWait);
    if (isComplete && !hasMajority)
      return [{ name, ok: false, code: 'no-quorum', detail: 'too few voters have reported which values they have' }];
    const hasSpace = capacity.fitsWithoutShortage(missingBytes);
    const amount = missingBytes < MEGABYTE ? 'a few' : `about ${Math.ceil(missingBytes / MEGABYTE)} MB of`;
    const lack = `this node lacks ${amount} older values`;
    const copying = hasTheirs ? 'which no member has reported' : this.#describeCopying(members);
    const detail = `${lack}, ${hasSpace ? copying : `and has no space for them; ${this.#spaceAdvice}`}`;
    return [{ name, ok: hasTheirs || role === 'observer', code: 'catching-up', detail }];
  }

  /**
   * Members with more space move values later, so the log that this node must copy can have garbage between old values of
   * streams. A compaction on one of them starts a cycle, which shortens it.
   */
  get #spaceAdvice(): string {
    const { replicated } = this.#group;
    return replicated.firstOfStreams() < replicated.metadata.marks.expiredBefore(replicated.settings.retention)
      ? 'add space, shorten the retention, or run paxmesh compact on another node'
      : 'add space, or shorten the retention';
  }

  /** Returns the kept instances that these members have reported they can read. */
  #valuesOf(members: readonly NodeId[]): Ranges {
    const reports = members.flatMap((id) => this.#reports.get(id) ?? []);
    return reports.flatMap((each) => clipRanges(readableIn([each]), { first: each.firstValue, end: NONE }));
  }

  #describeCopying(members: readonly NodeId[]): string {
    const { backfill, tracker } = this.#group;
    const available = [...readableIn([this.#ownReport]), ...this.#valuesOf(members.filter((id) => tracker.isLive(id)))];
    const needed = members.filter((id) => without(this.#valuesOf([id]), available).length > 0);
    const advice = (ids: readonly NodeId[]) =>
      `only on members that are down (${ids.join(', ')}); start those, or remove them with force`;
    if (needed.length > 0) return `and some are ${advice(needed)}`;
    const { awaited } = backfill;
    return awaited.length > 0 ? `and some might be ${advice(awaited)}` : 'and is copying them';
  }

  // ------------------------------------------------------------------------------------ giving a copy up

  /**
   * Returns whether the member can be removed, because neither this group nor any other needs it. Only `main` answers for other
   * groups.
   */
  mayRemove(member: NodeId): boolean {
    // Evaluated first, so that all groups request their reports in parallel, even while this one says no.
    const needs = this.#group.needsOfOthers(member);
    return this.#group.health.isCaughtUp && this.hasEnoughCopiesWithout(member) && needs.length === 0;
  }

  /**
   * Returns whether this node can stop without leaving fewer copies than a majority. A voter can, because it's expected back. Any
   * other member might have handed its vote over for good, so it waits for `hasEnoughCopiesWithout`. Without a quorum that wait is
   * pointless, and only `lastCopy` matters.
   *
   * If a member has reported unreadable instances, an outgoing node also waits until it's off the member list. If it exited
   * first, the master couldn't remove it, because a member that is down might be the only one that can read those instances.
   */
  mayStop(): boolean {
    const { self, tracker } = this.#group;
    const role = memberOf(tracker.current, self)?.role ?? 'voter';
    if (role === 'voter' || !tracker.hasQuorum()) return true;
    const hasHole = [...this.#reports.values()].some(({ lost }) => lost.length > 0);
    return this.hasEnoughCopiesWithout(self) && !(hasHole && this.#isOutgoing(self));
  }

  /** Called at start. */
  loaded(variables: ReadonlyMap<string, string>): void {
    this.#isHandingOver = fieldOf(variables, HANDOVER_VARIABLE, 'isUnfinished', false);
  }

  /**
   * Returns the kept instances that only this store is known to have, if this node isn't expected back. Must be called repeatedly
   * from the moment that the node is told to stop.
   *
   * The disk of a removed or replaced server is about to be deleted, so such a server needs a report that its values are on a
   * voter that stays. Silence is no such report, so broken links keep it running. But a report from earlier in the same stop
   * still counts, which lets a whole cluster stop at once. If the voter that reported is replaced later, it must in turn get a
   * report from one that stays, so there's always a server that has the values and won't exit cleanly.
   *
   * An observer or a standby that's merely stopped keeps its disk, and must be able to stop while the cluster is down. It only
   * stays if all voters have answered, and none has the values. A server that has handed its vote over looks like any standby
   * after a restart, so its store records that its values haven't been confirmed yet.
   */
  lastCopy(): Ranges {
    const { clock, placement, self, tracker } = this.#group;
    const { current } = tracker;
    const role = memberOf(current, self)?.role;
    const hadVote = role === 'voter' || this.#isHandingOver;
    this.#stop ??= { firstId: this.#nextId, hadVote, votedUntil: null, since: clock.now(), askAt: 0 };
    const stop = this.#stop;
    // A node that is off the member list has nothing to wait for: either the others had its values, or the removal was forced.
    const isGone = role === undefined || placement?.isInCluster(self) === false;
    const mustHandOver = this.#isOutgoing(self) || (stop.hadVote && this.#isLosingVote(self));
    const unconfirmed = isGone || (role === 'voter' && !mustHandOver) ? [] : this.#unconfirmed(stop);
    this.#recordHandover(mustHandOver && unconfirmed.length > 0);
    if (unconfirmed.length === 0) return unconfirmed;
    const voters = votersOf(current).map(({ id }) => id);
    this.#requestWithBackoff(voters, stop);
    return mustHandOver || voters.every((id) => this.#reportsSince(stop, [id]).length > 0) ? unconfirmed : [];
  }

  /** Returns the values of this node that no voter that stays has reported during this stop. */
  #unconfirmed(stop: Stop): Ranges {
    const { keptLog, logCache, self, storedLog, tracker } = this.#group;
    const { current } = tracker;
    const voters = votersOf(current).map(({ id }) => id);
    const staying = voters.filter((id) => !this.#isLosingVote(id) && !this.#isOutgoing(id));
    // When this node has lost its vote, skip the backoff once, because the voters might be about to exit, too.
    if (!voters.includes(self) && stop.votedUntil === null)
      Object.assign(stop, { votedUntil: current.version, askAt: 0 });
    // The group keeps committing, but the instances from `end` on need no confirmation. Either this node had no vote by then, so
    // a majority has stored them without it. Or the voters that leave are too few for a majority, so one that stays has stored
    // them.
    const isEveryMajorityStaying = voters.length - staying.length < quorumOf(current);
    const end = stop.votedUntil ?? (isEveryMajorityStaying ? current.version : logCache.lastChosen + 1);
    const own = clipRanges(without(storedLog.ranges, storedLog.unreadable), { first: keptLog.bounds.firstValue, end });
    const reports = this.#reportsSince(stop, staying).filter((report) => !report.isLeaving);
    const expired = reports.map(({ firstValue }) => ({ first: 0, end: firstValue }));
    return without(own, [...expired, ...readableIn(reports)]);
  }

  #reportsSince({ firstId }: Stop, members: readonly NodeId[]): readonly Report[] {
    return members.flatMap((id) => this.#reports.get(id) ?? []).filter(({ id }) => id >= firstId);
  }

  #recordHandover(isUnfinished: boolean): void {
    if (isUnfinished !== this.#isHandingOver)
      this.#group.loop.remember(HANDOVER_VARIABLE, { version: -1, isUnfinished });
    this.#isHandingOver = isUnfinished;
  }

  /**
   * Returns whether a majority of the voters other than `member` has all kept values, or those below `before`, and intends to
   * keep them. If not, this requests new reports, and the caller must try again.
   */
  hasEnoughCopiesWithout(member: NodeId, before?: InstanceId): boolean {
    const { clock, keptLog, self, tracker } = this.#group;
    const { firstValue } = keptLog.bounds;
    if (firstValue === NONE) return true;
    const decision = this.#decisionAbout(member);
    const wanted = [{ first: firstValue, end: before ?? decision.end }];
    const own = this.#ownReport;
    const reportOf = (id: NodeId): Report | null => {
      const report = this.#reports.get(id);
      if (report === undefined) return id === self ? own : null;
      return report.id >= decision.firstId && clock.now() < report.expiresAt ? report : null;
    };
    // Instances that no member can read don't count against a copy. But without a recent report from `member`, assume that it can
    // read all of them, because it might have the last readable copy.
    const readable = reportOf(member) === null ? wanted : this.#readable;
    const others = votersOf(tracker.current).flatMap(({ id }) => (id === member ? [] : id));
    const holders = others.filter((id) => {
      const report = reportOf(id);
      const isStaying = !this.#isLosingVote(id) && !tracker.isStopping(id);
      return report !== null && keepsCopy(report) && isStaying && hasAll(report, wanted, readable);
    });
    const hasEnoughCopies = 2 * holders.length > others.length;
    // A yes resets the backoff. The caller might need a yes from all groups at the same time, so when these reports expire, new
    // ones must be requested immediately.
    if (hasEnoughCopies) Object.assign(decision, { since: clock.now(), askAt: 0 });
    else this.#requestWithBackoff([...others, member], decision);
    return hasEnoughCopies;
  }

  /** Returns whether another member has reported that it can't read an instance in this range. */
  isAnyLostIn(range: InstanceRange): boolean {
    return [...this.#reports.values()].some(({ lost }) => common(lost, [range]).length > 0);
  }

  /** Returns the pending decision about this member, or begins a new one. */
  #decisionAbout(member: NodeId): Decision {
    const { clock, logCache, tracker } = this.#group;
    const [membership, checkedAt] = [tracker.current, clock.now()];
    const known = this.#decisions.get(member);
    const isSame = known?.membership === membership && checkedAt < known.checkedAt + EXPIRY_MS;
    const end = logCache.lastChosen + 1;
    const decision = isSame ? known : { membership, firstId: this.#nextId, end, checkedAt, since: checkedAt, askAt: 0 };
    decision.checkedAt = checkedAt;
    this.#decisions.set(member, decision);
    return decision;
  }
}

/** Returns whether other nodes can rely on the sender to keep what it has reported. */
function keepsCopy({ isShort, isLeaving, isStopping }: Report): boolean {
  return !isShort && !isLeaving && !isStopping;
}

/**
 * Returns whether a report covers all wanted instances that its sender's retention keeps. An instance that the sender can't read
 * only counts against it if it's among the `readable` ones, because a hole on all members would otherwise block every decision.
 */
function hasAll({ firstValue, stored, lost }: Report, wanted: Ranges, readable: Ranges): boolean {
  const kept = clipRanges(wanted, { first: firstValue, end: NONE });
  return without(kept, stored).length === 0 && common(common(lost, kept), readable).length === 0;
}

/** Returns the kept instances that a member could read at its former report, but no longer can. */
function goneSince(former: Report, report: Report): Ranges {
  const kept = { first: Math.max(former.firstValue, report.firstValue), end: NONE };
  return without(clipRanges(readableIn([former]), kept), readableIn([report]));
}

function readableIn(reports: readonly Report[]): Ranges {
  return reports.flatMap(({ stored, lost }) => without(stored, lost));
}
