// Tracks which members have which values, from what they report about their own disks. A connection proves nothing, because a voter can
// still be copying. Evicting values, removing a member, stopping and readiness all depend on these reports. They're only sent when a
// caller needs them, so callers must repeat a call that says no.
import type { InstanceId, Millis, NodeId } from '../../../core/ids.js';
import { isLeaving, isOutgoing, type Membership, memberOf, quorumOf, votersOf } from '../../../core/membership.js';
import { clipRanges, type InstanceRange } from '../../log-store.js';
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
    | ('capacity' | 'clock' | 'firstNumber' | 'logCache' | 'loop' | 'name' | 'needsOfOthers' | 'placement')
    | ('replicated' | 'self' | 'tracker')
  > {
  readonly backfill: Backfill;
  readonly health: GroupHealth;
  readonly keptLog: KeptLog;
  readonly storedLog: StoredLog;
}

type Ranges = readonly InstanceRange[];
type Report = Omit<StoredReport, 'type' | 'id'>;

/** A caller that needs reports. */
interface Wait {
  readonly since: Millis;
  askAt: Millis;
}

/** The intention to do without the copy of a member. */
interface Decision extends Wait {
  readonly membership: Membership;
  /** The first request that was sent after it. */
  readonly firstId: number;
  /** Later instances aren't waited for, because the reports of a busy group would never catch up. */
  readonly end: InstanceId;
  checkedAt: Millis;
}

/** Begins when this node is told to stop. */
interface Stop extends Wait {
  /** The first request that was sent after that. */
  readonly firstId: number;
  /** Whether it had a vote then, or had given it up in an earlier stop that didn't finish. */
  readonly hadVote: boolean;
  /** The version of the first members in which it was seen without a vote, or null. */
  votedUntil: InstanceId | null;
}

/** Records that this node was told to stop and isn't expected back, and that its values haven't been confirmed yet. */
const HANDOVER_VARIABLE = 'handover';

/** A wait can last for days and in every group, so the pause between its requests grows with it, within these limits. */
const PAUSE_SHARE = 1 / 10;
const PAUSE_MS_MIN = 100;
const PAUSE_MS_MAX = 10_000;
/** A report, and a decision that isn't checked again, expire after this time. */
const RECENT_MS = 3000;
/** For this long after its start, a node that lacks values waits for all members, because their links come up one by one. */
const CONNECTING_MS = 10_000;
const NONE = Number.POSITIVE_INFINITY;
const MEGABYTE = 1024 * 1024;

export class CopyTracker {
  readonly #group: Uses;
  readonly #startedAt: Millis;
  /** The last report of each other member. */
  readonly #reports = new Map<NodeId, StoredReport & { expiresAt: Millis }>();
  /** The id of the last request of each connected member. */
  readonly #requestIds = new Map<NodeId, number>();
  readonly #decisions = new Map<NodeId, Decision>();
  /** Members whose logs differ from this node's, so that their instances aren't the same ones. */
  readonly #diverged = new Set<NodeId>();
  #nextId: number;
  /** The first request that was sent after a copy last ended. */
  #firstIdForReadiness = 0;
  /** Set from the first check that this node fails for lack of reports or values. */
  #readiness: Wait | null = null;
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
    if (former.members.some(({ id }) => memberOf(this.#group.tracker.current, id) === undefined)) this.#copyEnded();
  }

  /**
   * A member was removed, or no longer has values that it had. The others may have copied those values since they last reported. Their old
   * reports would then make it look as if no member had them, and a node that lacks them would be ready. So readiness needs new reports.
   */
  #copyEnded(): void {
    this.#firstIdForReadiness = this.#nextId;
    for (const { id } of this.#group.tracker.current.members) if (this.#reports.has(id)) this.#request(id);
  }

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

  asked(peer: NodeId, { id, found }: StoredRequest): void {
    const { backfill, health, loop, self } = this.#group;
    this.#requestIds.set(peer, id);
    if (loop.replica === null || health.isCorrupt) return;
    if (found.length > 0) backfill.retry();
    const report = this.#own;
    // The peer might now delete its copy because this node has one. So this node must ask again before it deletes its own, or both would.
    if (keepsCopy(report)) this.#decisions.delete(self);
    loop.send(peer, { type: 'stored-report', id, ...report });
    // It may have opened the group after this node asked.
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
    // It may be meant for an earlier process of this node.
    if (report.id < (former?.id ?? firstNumber) || report.id >= this.#nextId) return;
    this.#reports.set(peer, { ...report, expiresAt: clock.now() + RECENT_MS });
    for (const known of [this.#reports, this.#decisions])
      for (const id of known.keys()) if (id !== self && memberOf(tracker.current, id) === undefined) known.delete(id);
    // A member can keep evicting for a long time, which must not delay a node that has these values itself.
    const gone = former === undefined ? [] : goneSince(former, report);
    if (gone.length > 0 && !hasAll(this.#own, gone, gone)) this.#copyEnded();
    if (common(keptLog.unreadable, readableIn([report])).length > 0) backfill.retry();
  }

  #ask(peers: readonly NodeId[], wait: Wait): void {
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

  /** Leaves out older reports, because their senders may have found damage since. */
  get #readable(): Ranges {
    const now = this.#group.clock.now();
    return readableIn([this.#own, ...[...this.#reports.values()].filter(({ expiresAt }) => now < expiresAt)]);
  }

  get #own(): Report {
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
   * Returns a check that fails until a majority has reported, and this node has all that they have. Operators wait for that before they
   * replace the next server. `isReadyOtherwise`: the other checks of the group pass.
   */
  ready(isReadyOtherwise: boolean): readonly ReadyCheck[] {
    const { capacity, clock, keptLog, logCache, self, tracker } = this.#group;
    const { current } = tracker;
    const { isComplete, missingBytes } = keptLog;
    const name = `${this.#group.name}/values`;
    const role = memberOf(current, self)?.role;
    if (role === undefined || (isComplete && (this.#hasBeenReady || role === 'observer'))) return [];
    const members = current.members.map(({ id }) => id);
    const own = this.#own;
    // A report that ends before this node's log begins says nothing about the instances in between.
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
    this.#readiness ??= { since: clock.now(), askAt: 0 };
    if (role !== 'observer') this.#ask(members, this.#readiness);
    if (isComplete && !hasMajority)
      return [{ name, ok: false, code: 'no-quorum', detail: 'too few voters have reported which values they have' }];
    const hasSpace = capacity.hasSpare(missingBytes);
    const lack = `this node lacks about ${Math.max(1, Math.ceil(missingBytes / MEGABYTE))} MB of older values`;
    const copying = hasTheirs ? 'which no member has reported' : this.#describeCopying(members);
    const detail = `${lack}, ${hasSpace ? copying : `and has no space for them; ${this.#spaceAdvice}`}`;
    return [{ name, ok: hasTheirs || role === 'observer', code: 'catching-up', detail }];
  }

  /** Other members with more space keep some garbage between the old values of streams, which a compaction removes. */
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
    const available = [...readableIn([this.#own]), ...this.#valuesOf(members.filter((id) => tracker.isLive(id)))];
    const needed = members.filter((id) => without(this.#valuesOf([id]), available).length > 0);
    const advice = (ids: readonly NodeId[]) =>
      `only on members that are down (${ids.join(', ')}); start those, or remove them with force`;
    if (needed.length > 0) return `and some are ${advice(needed)}`;
    const { awaited } = backfill;
    return awaited.length > 0 ? `and some might be ${advice(awaited)}` : 'and is copying them';
  }

  // ------------------------------------------------------------------------------------ giving a copy up

  /** Returns whether neither this group nor any other needs the member. Only `main` answers for other groups. */
  mayRemove(member: NodeId): boolean {
    // Each group has to ask its voters, so none waits for the answer of another.
    const needs = this.#group.needsOfOthers(member);
    return this.#group.health.isCaughtUp && this.canDoWithout(member) && needs.length === 0;
  }

  /**
   * Returns whether this node can stop without leaving fewer copies than a majority. A voter that stops is expected back, but any other
   * member may have handed its vote over. Waiting for a majority is pointless without a quorum, so only `lastCopy` matters then.
   *
   * If the log has a hole, a removed member also waits until it's off the list. The master can't remove a member that's down then, because
   * it might be able to fill the hole.
   */
  mayStop(): boolean {
    const { self, tracker } = this.#group;
    const role = memberOf(tracker.current, self)?.role ?? 'voter';
    if (role === 'voter' || !tracker.hasQuorum()) return true;
    const hasHole = [...this.#reports.values()].some(({ lost }) => lost.length > 0);
    return this.canDoWithout(self) && !(hasHole && this.#isOutgoing(self));
  }

  /** Called at start. */
  loaded(variables: ReadonlyMap<string, string>): void {
    this.#isHandingOver = JSON.parse(variables.get(HANDOVER_VARIABLE) ?? '{}').isUnfinished === true;
  }

  /**
   * Returns the kept instances that only this store is known to have, if this node isn't expected back. Must be called repeatedly from the
   * moment that the node is told to stop.
   *
   * The disk of a removed or replaced server is about to be deleted, so such a server needs a report that its values are on a voter that
   * stays. Silence is no such report, so broken links keep it running. But a report from earlier in the same stop still counts, which lets
   * a whole cluster stop at once. If the voter that reported is replaced later, it must in turn get a report from one that stays, so
   * there's always a server that has the values and won't exit cleanly.
   *
   * An observer or a standby that's merely stopped keeps its disk, and must be able to stop while the cluster is down. It only stays if
   * all voters have answered, and none has the values. A server that has handed its vote over looks like any standby after a restart, so
   * its store records that its values haven't been confirmed yet.
   */
  lastCopy(): Ranges {
    const { clock, placement, self, tracker } = this.#group;
    const { current } = tracker;
    const role = memberOf(current, self)?.role;
    const hadVote = role === 'voter' || this.#isHandingOver;
    this.#stop ??= { firstId: this.#nextId, hadVote, votedUntil: null, since: clock.now(), askAt: 0 };
    const stop = this.#stop;
    // A removal only finishes when the others have the values, or by force.
    const isGone = role === undefined || placement?.isInCluster(self) === false;
    const mustHandOver = this.#isOutgoing(self) || (stop.hadVote && this.#isLosingVote(self));
    const unconfirmed = isGone || (role === 'voter' && !mustHandOver) ? [] : this.#unconfirmed(stop);
    this.#recordHandover(mustHandOver && unconfirmed.length > 0);
    if (unconfirmed.length === 0) return unconfirmed;
    const voters = votersOf(current).map(({ id }) => id);
    this.#ask(voters, stop);
    return mustHandOver || voters.every((id) => this.#reportsSince(stop, [id]).length > 0) ? unconfirmed : [];
  }

  /** Returns the values of this node that no voter that stays has reported during this stop. */
  #unconfirmed(stop: Stop): Ranges {
    const { keptLog, logCache, self, storedLog, tracker } = this.#group;
    const { current } = tracker;
    const voters = votersOf(current).map(({ id }) => id);
    const staying = voters.filter((id) => !this.#isLosingVote(id) && !this.#isOutgoing(id));
    // The other voters might be stopping, too, so they're asked right away.
    if (!voters.includes(self) && stop.votedUntil === null)
      Object.assign(stop, { votedUntil: current.version, askAt: 0 });
    // Later instances were stored by a majority without this node, or by one that includes a voter that stays.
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
      this.#group.loop.writeVariable(HANDOVER_VARIABLE, { version: -1, isUnfinished });
    this.#isHandingOver = isUnfinished;
  }

  /** Returns whether a majority of the voters other than `member` has all values, or those below `before`, and keeps them. */
  canDoWithout(member: NodeId, before?: InstanceId): boolean {
    const { clock, keptLog, self, tracker } = this.#group;
    const { firstValue } = keptLog.bounds;
    if (firstValue === NONE) return true;
    const decision = this.#decide(member);
    const wanted = [{ first: firstValue, end: before ?? decision.end }];
    const own = this.#own;
    const reportOf = (id: NodeId): Report | null => {
      const report = this.#reports.get(id);
      if (report === undefined) return id === self ? own : null;
      return report.id >= decision.firstId && clock.now() < report.expiresAt ? report : null;
    };
    // A member that is down might be able to read what the others can't.
    const readable = reportOf(member) === null ? wanted : this.#readable;
    const others = votersOf(tracker.current).flatMap(({ id }) => (id === member ? [] : id));
    const holders = others.filter((id) => {
      const report = reportOf(id);
      const isStaying = !this.#isLosingVote(id) && !tracker.isStopping(id);
      return report !== null && keepsCopy(report) && isStaying && hasAll(report, wanted, readable);
    });
    const isSpare = 2 * holders.length > others.length;
    // The caller may need a yes from all groups at once, so reports that expire must be renewed immediately.
    if (isSpare) Object.assign(decision, { since: clock.now(), askAt: 0 });
    else this.#ask([...others, member], decision);
    return isSpare;
  }

  /** Returns whether another member has reported that it can't read an instance in this range. */
  isAnyLostIn(range: InstanceRange): boolean {
    return [...this.#reports.values()].some(({ lost }) => common(lost, [range]).length > 0);
  }

  #decide(member: NodeId): Decision {
    const { clock, logCache, tracker } = this.#group;
    const [membership, checkedAt] = [tracker.current, clock.now()];
    const known = this.#decisions.get(member);
    const isSame = known?.membership === membership && checkedAt < known.checkedAt + RECENT_MS;
    const end = logCache.lastChosen + 1;
    const decision = isSame ? known : { membership, firstId: this.#nextId, end, checkedAt, since: checkedAt, askAt: 0 };
    decision.checkedAt = checkedAt;
    this.#decisions.set(member, decision);
    return decision;
  }
}

function keepsCopy({ isShort, isLeaving, isStopping }: Report): boolean {
  return !isShort && !isLeaving && !isStopping;
}

/** Returns whether a member has all wanted values, apart from holes: what it has lost only counts if it's `readable` elsewhere. */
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
