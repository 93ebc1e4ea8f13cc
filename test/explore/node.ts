// One node as the explorer sees it: the production replica and what its disk holds. Nodes never change. A step returns
// another node, which it makes by repeating all inputs since the start, because a replica is a function of its inputs.
import { CHECKSUM_START } from '../../src/core/checksum.js';
import { type Effects, noEffects } from '../../src/core/effects.js';
import type { NodeId } from '../../src/core/ids.js';
import type { Membership } from '../../src/core/membership.js';
import { type Input, Replica, type ReplicaHost } from '../../src/core/replica.js';
import { startingPoint } from '../../src/engine/group/starting-point.js';
import type { LogRecord, StoredGroup } from '../../src/engine/log-store.js';

export interface Disk {
  readonly promised: StoredGroup['promised'];
  readonly records: readonly LogRecord[];
}

export interface ExploredNode {
  readonly id: NodeId;
  readonly disk: Disk;
  /** The disk saves nothing more. What waits for it never leaves, and the node keeps running until it restarts. */
  readonly hasFailedDisk: boolean;
  /** What the replica has started from, and its inputs since. */
  readonly start: Disk;
  readonly inputs: readonly Input[];
  readonly replica: Replica;
  /** Two nodes with the same signature do the same from here on. */
  readonly signature: string;
}

export interface Cluster {
  readonly founders: Membership;
  readonly host: ReplicaHost;
}

export function started(id: NodeId, disk: Disk, cluster: Cluster): ExploredNode {
  return node({ id, disk, hasFailedDisk: false, start: disk, inputs: [] }, newReplica(id, disk, cluster));
}

export function stepped(before: ExploredNode, input: Input, cluster: Cluster): { after: ExploredNode; out: Effects } {
  const { id, start, inputs, hasFailedDisk } = before;
  const replica = newReplica(id, start, cluster);
  for (const each of inputs) take(replica, each, noEffects());
  const out = noEffects();
  take(replica, input, out);
  const disk = hasFailedDisk ? before.disk : saved(before.disk, out);
  if (hasFailedDisk) out.after = [];
  return { after: node({ id, disk, hasFailedDisk, start, inputs: [...inputs, input] }, replica), out };
}

export function withFailedDisk(before: ExploredNode): ExploredNode {
  return node({ ...before, hasFailedDisk: true }, before.replica);
}

/**
 * Any timer may end at any moment. So time stands still, until a tick ends all timers that run. The second tick is for a vote
 * without an outcome: the node asks its peers first, and then finishes the instance.
 */
function take(replica: Replica, input: Input, out: Effects): void {
  if (input.type === 'tick') replica.step(input, Number.POSITIVE_INFINITY, out);
  replica.step(input, input.type === 'tick' ? Number.POSITIVE_INFINITY : 0, out);
}

function newReplica(self: NodeId, { promised, records }: Disk, { founders, host }: Cluster): Replica {
  const stored = { promised, firstKept: 0, last: records.at(-1) ?? null, variables: new Map(), damage: [] };
  const { open, vote, voting } = startingPoint(stored, null);
  let membership = founders;
  for (const { instance, value } of records.slice(0, open)) {
    membership = host.membershipAfter(membership, instance, value);
  }
  const checksum = records[open - 1]?.checksum ?? CHECKSUM_START;
  return new Replica(
    { self, store: self, open, checksum, promised, vote, membership, voting, mayBootstrap: true, seed: 1 },
    host,
    0,
  );
}

function saved(disk: Disk, { writes }: Effects): Disk {
  let { promised } = disk;
  const records = [...disk.records];
  for (const write of writes) {
    if (write.type === 'promise') promised = write.ballot;
    else records[write.instance] = write;
  }
  return { promised, records };
}

function node(parts: Omit<ExploredNode, 'replica' | 'signature'>, replica: Replica): ExploredNode {
  const { disk, hasFailedDisk } = parts;
  return { ...parts, replica, signature: JSON.stringify([replica, disk, hasFailedDisk], withoutTimes) };
}

/** Leaves out what only decides how long a pause is, and whom a node asks that lags. */
function withoutTimes(key: string, value: unknown): unknown {
  if (key === 'random' || key === 'rejections' || key === 'resendMs' || key === 'bytes') return undefined;
  return /(At|[uU]ntil)$/.test(key) ? value !== null : value;
}
