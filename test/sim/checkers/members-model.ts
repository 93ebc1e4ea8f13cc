// A second, simple implementation of membership changes. The nodes are compared with it.
import type { InstanceId, NodeId, StoreId } from '../../../src/core/ids.js';
import type { Member, Membership } from '../../../src/core/membership.js';
import type { Value } from '../../../src/core/value.js';
import { MEMBERSHIP, touchesMembership, unpackBatch } from '../../../src/state/format/batch.js';
import type { Command } from '../../../src/state/format/command.js';
import { demand } from '../violation.js';

/** `command` is the one that has the change. */
type Change = Record<string, unknown> & { readonly op: string; readonly id: NodeId; readonly command: Command };

export function membersAfter(
  before: Membership,
  instance: InstanceId,
  value: Pick<Value, 'bytes'>,
  onChanged: (op: string, command: Command) => void,
): Membership {
  if (!touchesMembership(value.bytes)) return before;
  let membership = before;
  for (const change of changesIn(value)) {
    const members = changed(change, membership);
    if (members === null) continue;
    const gid = change.op === 'found' ? String(change['gid']) : membership.gid;
    const voters =
      change.op === 'resize' ? Number(change['voters']) : Math.max(membership.voters ?? 3, foundersOf(change));
    membership = { gid, version: instance, members, ...(voters === 3 && change.op !== 'resize' ? {} : { voters }) };
    onChanged(change.op === 'add' && change['replaces'] !== null ? 'replace' : change.op, change.command);
  }
  return membership;
}

/** All membership changes in a value, also those without effect. */
export function changesIn({ bytes }: Pick<Value, 'bytes'>): Change[] {
  if (!touchesMembership(bytes)) return [];
  // A command that its proposer has refused has no change in it.
  const commands = unpackBatch(bytes).commands.filter(
    ({ machine, executionResult }) => machine === MEMBERSHIP && executionResult === undefined,
  );
  return commands.map((command) => ({ ...JSON.parse(Buffer.from(command.bytes).toString('utf8')), command }));
}

function foundersOf(change: Change): number {
  return change.op === 'found' ? (change['members'] as Member[]).length : 0;
}

/** Returns null when the change has no effect. */
function changed(change: Change, { gid, version, members, voters = 3 }: Membership): readonly Member[] | null {
  if (change.op === 'found') return gid === null ? (change['members'] as Member[]) : null;
  if (gid === null) return null;
  const member = members.find(({ id }) => id === change.id);
  const store = change['store'] as string;
  const put = (next: Member) => members.map((each) => (each === member ? next : each));
  if (change.op === 'enrol') {
    return member?.role === 'voter' && member.store === null ? put({ ...member, store }) : null;
  }
  if (change['gid'] !== gid || change['expects'] !== version) return null;
  if (change.op === 'add') return added(change, members);
  if (change.op === 'resize') return change['voters'] === voters ? null : members;
  if (member === undefined) return null;
  const { candidate, ...rest } = member;
  if (change.op === 'promote') {
    if (!candidate && member.role !== 'standby') return null;
    return put({ ...rest, role: 'voter', store }).map((each) => {
      return each.id === change['replaces'] && each.role === 'voter' ? { ...each, successor: member.id } : each;
    });
  }
  if (change.op === 'readmit')
    return member.role === 'voter' && member.store !== store ? put({ ...member, store }) : null;
  const isLast = member.role === 'voter' && members.filter(({ role }) => role === 'voter').length === 1;
  if (change.op === 'leave') return isLast || member.isLeaving ? null : put(leaving(member));
  if (change.op === 'remove') return isLast ? null : without(members, change.id);
  const url = (change['url'] as string | null) ?? member.url;
  const role = (change['role'] as Member['role'] | null) ?? wantedRole(member);
  if (members.some((other) => other !== member && other.url === url)) return null;
  if (role === wantedRole(member)) return url === member.url ? null : put({ ...member, url });
  if (isLast) return null;
  const updated = put(newMember(change.id, url, role));
  // Asking for the vote of a member cancels its replacement.
  return role === 'voter' ? unlinked(updated, change.id) : updated;
}

function added(change: Change, members: readonly Member[]): readonly Member[] | null {
  const url = change['url'] as string;
  const named = members.find(({ id }) => id === change['replaces']);
  if (change['replaces'] !== null && named === undefined) return null;
  // A replacement that doesn't vote yet is superseded, whether the change names it or its voter.
  const old = members.find(({ candidate, replaces }) => named && candidate && replaces === named.id) ?? named;
  const replaces = old?.role === 'voter' ? old.id : old?.replaces;
  const others = members.filter(({ id }) => id !== old?.id && id !== replaces);
  if (members.some(({ id }) => id === change.id) || others.some((each) => each.url === url)) return null;
  const joining = { ...newMember(change.id, url, change['role'] as Member['role']), ...(replaces && { replaces }) };
  if (old === undefined || old.role === 'voter') return [...members, joining];
  if (old.url === url) return [...without(members, old.id), joining];
  return [...members.map((each) => (each === old ? leaving(old) : each)), joining];
}

function leaving({ id, url }: Member): Member {
  return { ...newMember(id, url, 'observer'), isLeaving: true };
}

/** A future voter begins as a learner. */
function newMember(id: NodeId, url: string, role: Member['role']): Member {
  return role === 'voter' ? { id, url, role: 'learner', store: null, candidate: true } : { id, url, role, store: null };
}

function wantedRole({ candidate, role }: Member): Member['role'] {
  return candidate ? 'voter' : role;
}

function without(members: readonly Member[], gone: NodeId): readonly Member[] {
  return unlinked(members, gone).filter(({ id }) => id !== gone);
}

function unlinked(members: readonly Member[], gone: NodeId): readonly Member[] {
  return members.map((member) => {
    const { replaces, successor, ...rest } = member;
    return {
      ...rest,
      ...(replaces === undefined || replaces === gone ? {} : { replaces }),
      ...(successor === undefined || successor === gone ? {} : { successor }),
    };
  });
}

/** The master compares positions five times per second with what it had at the last comparison, by its own clock. */
const KNOWN_MS = 700;

/** Checks that a member gets its vote only after it has caught up with the node that proposes the promotion. */
export class Promotions {
  readonly #learned = new Map<StoreId, InstanceId>();

  /** A process has learned all entries up to an instance. */
  onLearned(store: StoreId, through: InstanceId): void {
    if (through > (this.#learned.get(store) ?? -1)) this.#learned.set(store, through);
  }

  /** `knownForMs` returns how long the proposing node has known an entry, or null. */
  onProposed(where: () => string, value: Value, knownForMs: (instance: InstanceId) => number | null): void {
    for (const { op, id, ...change } of changesIn(value)) {
      if (op !== 'promote') continue;
      const store = String(change['store']);
      const missing = (this.#learned.get(store) ?? -1) + 1;
      const lateMs = knownForMs(missing);
      demand(lateMs === null || lateMs <= KNOWN_MS, 'promoted-has-caught-up', () => {
        return `${where()} gives a vote to ${id}, which lacks ${missing}, chosen ${lateMs?.toFixed(0)} ms ago`;
      });
    }
  }
}
