// Converts the stores of a stopped cluster into one empty store, in which one node continues as a new cluster. It's a recovery from
// several stores (engine/offline/gather-groups.ts) that converts what it copies: first the unnumbered format to protocol 1
// (unnumbered/), and then the machines of protocol 1 to rows (protocol-1/).
//
//     a   [====== checkpoint ======)
//     b   [========= checkpoint ========= vote)     the longest log, whose open vote becomes chosen
//     c   [=== checkpoint ===============)
//     new [========= checkpoint ========= vote | recover: new gid, one voter | ...
//
// The invariants, and what goes wrong without them:
//
// 1. The old stores are only read, so their own build can still open them.
// 2. The voters whose stores are missing must not be a majority of any group. Every acknowledged value then is in one of the
//    stores, at least as a vote. A recovery accepts the loss of the others, but an upgrade must not.
// 3. The cluster gets a new gid. Its peers could otherwise still be nodes with old stores, which would teach it old entries.
// 4. Until the last commit, the new store is marked as incomplete, and no node or recovery accepts it (half-converted.ts).
import { crc32 } from 'node:zlib';
import type { NodeId } from '../core/ids.js';
import { type Member, type Membership, quorumOf, votersOf, withoutLeaving } from '../core/membership.js';
import type { Value } from '../core/value.js';
import { differenceIn } from '../engine/group/guards/difference.js';
import { KINDS } from '../engine/group/guards/run-records.js';
import type { LogStore } from '../engine/log-store.js';
import { type Gathered, listedGroups, planGathering, type Source } from '../engine/offline/gather-groups.js';
import { founderPlacementWrites, newClusterAfter } from '../engine/offline/new-cluster.js';
import type { RecoveryOptions } from '../engine/offline/recover-group.js';
import type { PeerAddress } from '../engine/ports.js';
import { describeRange } from '../engine/ranges.js';
import { packBatch } from '../state/format/batch.js';
import { idsOf, MAIN, nameOf } from '../state/system/groups.js';
import { conversionMarks, mustBeEmptyFor } from './half-converted.js';
import { NotConvertible } from './not-convertible.js';
import { type ConversionApp, type ConvertedGroup, MachineConversion } from './protocol-1/conversion.js';
import { StoredGroup } from './stored-group.js';
import { convertedRecovery, unpackUnnumbered } from './unnumbered/batch.js';

/** A store has one of these variables if a later build than commit 260645b4 has run its machines. */
const OF_LATER_BUILDS = [...KINDS, 'upgraded'];

export interface ConversionOptions extends Pick<RecoveryOptions, 'self' | 'atMs'> {
  /** The members of the new cluster, including `self`. If it's empty, the old voters continue at their addresses. */
  readonly members: readonly PeerAddress[];
  readonly newGid: () => string;
  readonly app: ConversionApp;
  /** Whether the stores have the format before protocol 1. */
  readonly isUnnumbered: boolean;
}

export interface PlannedGroup extends Gathered {
  /** What the converted group lacks, because this version has no such feature. */
  readonly dropped: readonly string[];
  readonly converted: ConvertedGroup;
  /** The voters that the operator has named for this group. Empty if the cluster chooses them. */
  readonly namedVoters: readonly NodeId[];
}

/** Converts everything without writing it. Throws NotConvertible, NotRecoverable and SnapshotDamaged. */
export async function planConversion(sources: readonly Source[], options: ConversionOptions): Promise<PlannedGroup[]> {
  const { self, members, atMs, newGid, app, isUnnumbered } = options;
  const asCurrent = isUnnumbered ? withoutRows : (value: Value): Value => value;
  const url = members.find(({ id }) => id === self)?.url ?? null;
  const skipped = new Set<string>();
  const recovery = {
    self,
    url,
    urlOption: '--members',
    atMs,
    storeId: '',
    asCurrent,
    keepsDatabases: true,
  };
  const found = await planGathering(
    sources,
    () => ({ ...recovery, newGid: newGid() }),
    ({ message }) => skipped.add(message),
  ).catch((error: Error) => {
    throw skipped.size === 0 ? error : new NotConvertible([...skipped].join('; '), { cause: error });
  });
  // A copy that can't be read might have acknowledged values that the others lack.
  if (skipped.size > 0) throw new NotConvertible(`${[...skipped].join('; ')}; or leave that store out of --from`);
  const main = found[0] as Gathered;
  const listed = await listedGroups(main.source.store, main.recovery, asCurrent);
  const groups = [{ id: MAIN }, ...listed].map(({ id }) => {
    const group = found.find(({ recovery }) => recovery.group === id);
    if (group !== undefined) return group;
    throw new NotConvertible(`none of these stores has the group ${nameOf(id)}; add those of its members to --from`);
  });
  const planned: PlannedGroup[] = [];
  const machines = new MachineConversion(app);
  for (const group of groups) {
    await mustHaveAllValues(group, sources);
    await mustHaveRightState(group);
    const stored = await StoredGroup.of(group, isUnnumbered);
    const converted = await machines.convert(await stored.read(self, await isOnlyOfProtocol1(group, sources)));
    const named = listed.find(({ id, isNamed }) => isNamed && id === group.recovery.group);
    planned.push({ ...group, dropped: stored.dropped, converted, namedVoters: idsOf(named?.places ?? [], 'voter') });
  }
  machines.finish();
  if (isUnnumbered || planned.some(({ converted }) => converted.replayed.size > 0)) return planned;
  throw new NotConvertible('these stores need no conversion, so start the nodes with them');
}

async function isOnlyOfProtocol1({ recovery }: Gathered, sources: readonly Source[]): Promise<boolean> {
  const all = await Promise.all(sources.map(({ store }) => store.variables(recovery.group)));
  return all.every((variables) => !OF_LATER_BUILDS.some((name) => variables.has(name)));
}

async function mustHaveRightState({ source, recovery: { group, before, source: node } }: Gathered): Promise<void> {
  if (differenceIn(await source.store.variables(group), before.gid) === null) return;
  throw new NotConvertible(
    `group ${nameOf(group)}: the state of ${node} differs from that of the others; leave its store out of --from`,
  );
}

/** Returns a value in protocol 1 without its rows. A recovery only follows the commands for the members and the groups. */
function withoutRows({ id, bytes }: Value): Value {
  const commands = unpackUnnumbered(bytes).commands.map(({ result, ...command }) => {
    if (result === undefined) return { ...command, bytes: convertedRecovery(command) ?? command.bytes };
    const [, ...outcome] = result;
    return { ...command, executionResult: [[], ...outcome] as const };
  });
  return { id, bytes: packBatch(commands) };
}

/** Throws NotConvertible if a store that's missing could have a value that all of these lack (invariant 2). */
async function mustHaveAllValues({ recovery, older }: Gathered, sources: readonly Source[]): Promise<void> {
  const { group, deciding, before } = recovery;
  const intact = new Set<string | null>([null]);
  for (const { store, identity } of sources) {
    const { damage } = await store.load(group, Number.MAX_SAFE_INTEGER);
    if (!damage.some(({ hidesVote }) => hidesVote)) intact.add(identity);
  }
  const absent = (members: readonly Member[]) => members.filter(({ store }) => !intact.has(store)).map(({ id }) => id);
  const refuse = (problem: string, nodes: readonly NodeId[]): never => {
    const list = new Intl.ListFormat('en-GB').format(nodes.toSorted());
    throw new NotConvertible(
      `group ${nameOf(group)}: ${problem} in the stores of ${list}; add those to --from, or if they're lost, emptied or damaged, recover the cluster with the build that wrote it first`,
    );
  };
  // If the open vote changes the members, the new ones could have decided the instance after it.
  for (const membership of [deciding, before]) {
    const voters = absent(votersOf(membership));
    if (voters.length >= quorumOf(membership)) refuse('acknowledged values might only be', voters);
  }
  const [hole] = older.missing;
  const members = absent(before.members);
  if (hole !== undefined && members.length > 0) refuse(`${describeRange(hole)} might only be`, members);
}

/** Two conversions with the same checksum write the same records, so one can continue where the other was interrupted. */
export function checksumOfPlan(groups: readonly PlannedGroup[]): number {
  const parts = groups.map(({ recovery: { group, start, lastChecksum, closes, closedBallot }, older, converted }) => {
    return [group, older.first, older.missing, start.next, lastChecksum, closes, closedBallot, converted.checksum];
  });
  return crc32(JSON.stringify(parts));
}

/**
 * Fills the open store, whose identity is `storeId`. `beforeEnd` is called when only the last commit is missing. Returns the members
 * of each group.
 */
export async function convertInto(
  store: LogStore,
  storeId: string,
  groups: readonly PlannedGroup[],
  { self, members, atMs, isUnnumbered }: ConversionOptions,
  beforeEnd: () => Promise<void>,
): Promise<readonly Membership[]> {
  const plan = checksumOfPlan(groups);
  await mustBeEmptyFor(plan, store);
  await store.commit(conversionMarks(plan));
  const ends = [];
  for (const planned of groups) {
    const { group, before, after, ballot } = planned.recovery;
    await store.load(group);
    const { variables, ...end } = await (await StoredGroup.of(planned, isUnnumbered)).copy(
      store,
      self,
      planned.converted,
    );
    // The other groups get their members from `main`.
    const voters = members.length > 0 ? members : votersOf(withoutLeaving(before));
    const others = voters.filter(({ id }) => group === MAIN && id !== self);
    const founder = { ...(after.members[0] as Member), store: storeId };
    const cluster = { gid: after.gid as string, founder, others, atMs, isConverted: true };
    ends.push({ group, variables, ...newClusterAfter({ ...end, membership: before }, cluster, ballot) });
  }
  const recovered = ends.slice(1).map(({ group, membership }) => ({ id: group, at: membership.version }));
  const commit = ends.map(({ group, writes, variables }) => {
    const placements = group === MAIN ? founderPlacementWrites(recovered, self, writes) : [];
    return { group, writes: [...writes, ...placements, ...variables] };
  });
  await beforeEnd();
  await store.commit([...conversionMarks(null), ...commit]);
  return ends.map(({ membership }) => membership);
}
