// Continues a group from the store of one node, after the quorum was permanently lost. The log is kept, and an open vote
// becomes chosen, because it may have been acknowledged. Values that were acknowledged elsewhere and never reached this
// store are lost.
import { type Ballot, compareBallots, NO_BALLOT } from '../../core/ballot.js';
import { CHECKSUM_START } from '../../core/checksum.js';
import type { RecordWrite } from '../../core/effects.js';
import type { GroupId, InstanceId, NodeId, StoreId } from '../../core/ids.js';
import { type Membership, memberOf } from '../../core/membership.js';
import { MEMBERSHIP } from '../../state/format/batch.js';
import { mustKnow } from '../../state/format/protocol.js';
import { SnapshotDamaged } from '../../state/format/sections.js';
import { readFirstRows } from '../../state/snapshot/group-snapshot.js';
import { MAIN, nameOf } from '../../state/system/groups.js';
import { differenceIn } from '../group/guards/difference.js';
import { FORGOTTEN_VARIABLE, forgottenIn } from '../group/kept-log/kept-log.js';
import {
  CHECKPOINT_VARIABLE,
  type Checkpoint,
  checkpointOf,
  isComplete,
  NO_CHECKPOINT,
  readBlocks,
} from '../group/log/checkpoint.js';
import { checksumOf } from '../group/log/checksum.js';
import { ANNOUNCED_VARIABLE, announcedIn, NO_RECOVERY } from '../group/peers/announced-recovery.js';
import { startingPoint } from '../group/starting-point.js';
import { recordsOf } from '../group/startup.js';
import {
  DELETED,
  FIRST_MEMBERS,
  type LogRecord,
  type LogStore,
  protocolIn,
  replacedIn,
  type StoredGroup,
  type StoreWrite,
} from '../log-store.js';
import { afterRecord, type LogEnd, MEMBERSHIP_VARIABLE, newClusterAfter, variable } from './new-cluster.js';
import { repairedLog } from './repaired-log.js';

/** Nothing replaces what only this store had. */
const INSTEAD = '; recover another member, or start a node with an empty store and restore a backup';

export class NotRecoverable extends Error {
  override readonly name = 'NotRecoverable';
}

export interface RecoveryOptions {
  readonly self: NodeId;
  readonly storeId: StoreId;
  /** The new address of this node; null keeps the old one. */
  readonly url: string | null;
  /** The original may run, so the copy gets a new id in any case. */
  readonly isCopy?: boolean;
  /** The identity of the store that is read, if the group continues in another one. It may be that of another node. */
  readonly from?: StoreId;
  readonly newGid: string;
  /** Wall clock. */
  readonly atMs: number;
}

export interface GroupRecovery {
  readonly group: GroupId;
  readonly before: Membership;
  readonly after: Membership;
  /** The member whose log continues. */
  readonly source: NodeId;
  /** Where the log follows the checkpoint, or its beginning. */
  readonly start: LogEnd;
  /** Reads the instances from `start` on, including those that other stores supply. */
  readonly log: Pick<LogStore, 'read'>;
  /** Last instance that this node knew to be chosen. */
  readonly lastChosen: InstanceId;
  /** Instance whose open vote becomes chosen, or null. */
  readonly closes: InstanceId | null;
  /** The ballot of that vote. */
  readonly closedBallot: Ballot;
  /** The store had given up the log below this instance, or 0 if it did that because of an instance that is now lost. */
  readonly forgottenBefore: InstanceId;
  /** Reasons why acknowledged values may be missing in this store, or the state may be wrong. */
  readonly warnings: readonly string[];
  readonly writes: readonly StoreWrite[];
}

/**
 * Returns null when the group was never created, was removed, or has left this store or not reached it, and when this node is its only member and can
 * vote. Throws NotRecoverable, StoreUnusable.
 */
export async function planRecovery(
  store: LogStore,
  group: GroupId,
  options: RecoveryOptions,
  others: readonly LogStore[] = [],
): Promise<GroupRecovery | null> {
  const { self, storeId, from } = options;
  const variables = await store.variables(group);
  mustKnow(protocolIn(variables));
  if (variables.has(DELETED) || variables.get(CHECKPOINT_VARIABLE) === NO_CHECKPOINT) return null;
  if (replacedIn(variables)?.id === null) return null;
  if (from !== undefined && !isComplete(checkpointOf(variables))) {
    throw new NotRecoverable(`group ${nameOf(group)}: its state is in the database of a machine, and cannot be copied`);
  }
  const found = await readEnd(store, group, others);
  const { stored, lostVote, vote } = found;
  const lastChosen = found.end.next - 1;
  const closing: RecordWrite[] = vote === null ? [] : [{ ...vote, type: 'record', chosen: true }];
  const end = closing.reduce(afterRecord, found.end);
  const before = end.membership;
  if (before.gid === null || (group !== MAIN && end.next <= announcedIn(variables).instance)) return null;
  const member = from === undefined ? memberOf(before, self) : before.members.find(({ store }) => store === from);
  // A node that was about to get the group, or has lost it, has no vote to add.
  if (member === undefined && (from !== undefined || group !== MAIN)) return null;
  const advice = `use the name and the store of one of these: ${before.members.map(({ id }) => id).join(', ')}`;
  if (member === undefined) throw new NotRecoverable(`group ${nameOf(group)}: ${self} is not a member; ${advice}`);
  const isAlone = before.members.length === 1 && member.role === 'voter' && member.store === storeId;
  if (isAlone && lostVote === null && !options.isCopy) return null;

  const url = options.url ?? memberOf(before, self)?.url;
  if (url === undefined) throw new NotRecoverable(`${self} was not a member; add its address with --url-advertised`);
  const founder = { id: self, url, role: 'voter', store: storeId } as const;
  const ballot = { round: highestRound(stored) + 1, node: self };
  const cluster = newClusterAfter(end, { gid: options.newGid, founder, atMs: options.atMs }, ballot);
  // The lost instance might have moved values of streams. They must then be copied from another store, or count as lost.
  const forgotten = forgottenIn(variables);
  const isTrimJustified = forgotten.asOf < end.next;
  const writes = [
    ...beginning(stored, found.end.next),
    ...closing,
    ...resetNewerVariables(stored, end.next),
    ...(isTrimJustified ? [] : [variable(FORGOTTEN_VARIABLE, { version: -1, before: 0 })]),
    // The store may have been replaying the log up to an earlier recovery.
    ...(variables.has(ANNOUNCED_VARIABLE) ? [variable(ANNOUNCED_VARIABLE, { version: -1, ...NO_RECOVERY })] : []),
    ...cluster.writes,
  ];
  const difference = differenceIn(stored.variables, before.gid);
  const warnings = [
    ...(difference === null
      ? []
      : [`the state differs from that of ${difference.peers.join(' and ')}; recover one of these instead`]),
    ...(lostVote === null ? [] : [`${lostVote}: an acknowledged instance after ${lastChosen} may be missing`]),
    ...(member.role === 'voter'
      ? []
      : [`${member.id} had the role ${member.role}, so acknowledged values may be missing`]),
    ...(member.store === (from ?? storeId) || member.store === null
      ? []
      : [`${self} was not readmitted after its store was lost, so acknowledged values may be missing`]),
  ];
  return {
    group,
    before,
    after: cluster.membership,
    source: member.id,
    start: found.start,
    log: found.log,
    lastChosen,
    closes: vote === null ? null : vote.instance,
    closedBallot: vote?.ballot ?? NO_BALLOT,
    forgottenBefore: isTrimJustified ? forgotten.before : 0,
    warnings,
    writes,
  };
}

interface Found extends Pick<GroupRecovery, 'start' | 'log'> {
  readonly stored: StoredGroup;
  readonly end: LogEnd;
  readonly vote: LogRecord | null;
  readonly lostVote: string | null;
}

async function readEnd(store: LogStore, group: GroupId, others: readonly LogStore[]): Promise<Found> {
  const checkpoint = checkpointOf(await store.variables(group));
  const membership = checkpoint === null ? null : await membershipIn(store, group, checkpoint);
  const base = membership === null ? null : checkpoint;
  const from = base === null ? 0 : base.instance + 1;
  const { log, stored } = await repairedLog(store, group, from, others);
  const { last, firstKept } = stored;
  const { open, lostVote } = startingPoint(stored, base);
  if (firstKept > from) {
    throw new NotRecoverable(
      `group ${nameOf(group)}: the log begins at ${firstKept}, and there is no readable checkpoint with the state before that${INSTEAD}`,
    );
  }
  const known = last === null ? open : last.instance + (last.chosen ? 1 : 0);
  if (open < known)
    throw new NotRecoverable(`group ${nameOf(group)}: instance ${open} is damaged or missing${INSTEAD}`);
  const founded = stored.variables.get(FIRST_MEMBERS);
  const first = founded === undefined ? NO_MEMBERS : (JSON.parse(founded) as Membership);
  const start = { next: from, checksum: base?.checksum ?? CHECKSUM_START, membership: membership ?? first };
  const end = await replay(log, group, start, open);
  const vote = last !== null && !last.chosen && last.instance === open ? last : null;
  if (vote !== null && vote.checksum !== checksumOf(end.checksum, open, vote.value)) {
    throw new NotRecoverable(`group ${nameOf(group)}: the vote at instance ${open} does not match the log`);
  }
  return { stored, start, log, end, vote, lostVote };
}

const NO_MEMBERS: Membership = { gid: null, version: -1, members: [] };

/** Returns null when the checkpoint is damaged. */
async function membershipIn(store: LogStore, group: GroupId, checkpoint: Checkpoint): Promise<Membership | null> {
  try {
    const [row] = await readFirstRows(readBlocks(store, group, checkpoint.name, checkpoint), [MEMBERSHIP]);
    return row as Membership;
  } catch (error) {
    if (error instanceof SnapshotDamaged) return null;
    throw error;
  }
}

async function replay(log: Found['log'], group: GroupId, start: LogEnd, open: InstanceId): Promise<LogEnd> {
  let end = start;
  for await (const record of recordsOf(log, group, start.next, open)) {
    if (record.checksum !== checksumOf(end.checksum, record.instance, record.value)) {
      throw new NotRecoverable(`group ${nameOf(group)}: instance ${record.instance} does not match the ones before it`);
    }
    end = afterRecord(end, record);
  }
  return end;
}

function highestRound({ promised, last }: StoredGroup): number {
  if (last === null || compareBallots(promised, last.ballot) >= 0) return promised.round;
  return last.ballot.round;
}

/** When a checkpoint reaches further than the log, the log continues after the checkpoint, and its values stay. */
function beginning({ last, firstKept }: StoredGroup, next: InstanceId): StoreWrite[] {
  // There's also no last record if only the newest one is damaged.
  const detachesBefore = last === null ? next : last.instance + Number(last.chosen);
  return (last?.instance ?? firstKept - 1) < next - 1 ? [{ type: 'begin', instance: next, detachesBefore }] : [];
}

/**
 * Resets variables that a lost instance has set. Otherwise every start would report that the end of the log is missing.
 */
function resetNewerVariables({ variables }: StoredGroup, instance: InstanceId): StoreWrite[] {
  return [...variables].flatMap(([name, json]) => {
    if (name === CHECKPOINT_VARIABLE || name === MEMBERSHIP_VARIABLE) return [];
    const state = JSON.parse(json) as { version: number; renewal?: number };
    if (Math.max(state.version, state.renewal ?? -1) <= instance) return [];
    return [variable(name, { ...state, node: null, version: instance, renewal: instance })];
  });
}
