// `$membership`: the members of the group. The rules are in core/membership-change.ts, and each change is computed twice. The
// replica calls `membershipAfter` as soon as it closes an instance, because it must know the voters of the next one even if
// applying lags behind. The machine repeats the change when the instance is applied, to answer the caller and to have the members
// in checkpoints.
import { commands, list, object, oneOf, optional, orNull, whole } from '../../base/checks.js';
import type { InstanceId } from '../../core/ids.js';
import { invariant } from '../../core/invariant.js';
import type { Membership } from '../../core/membership.js';
import { changedMembership, type MembershipChange } from '../../core/membership-change.js';
import type { Value } from '../../core/value.js';
import { MEMBERSHIP, touchesMembership, unpackBatch } from '../format/batch.js';
import type { Applied, ApplyContext } from '../state-machine.js';
import { readSystemCommand, SystemMachine, shortText } from './system-machine.js';

const ROLE = oneOf(['voter', 'learner', 'standby', 'observer']);
const MEMBER = object({
  id: shortText,
  url: shortText,
  role: ROLE,
  store: orNull(shortText),
  candidate: optional(oneOf([true])),
  replaces: optional(shortText),
  successor: optional(shortText),
  isLeaving: optional(oneOf([true])),
});
const basis = { gid: shortText, expects: whole };
const CHANGES = commands({
  found: { gid: shortText, members: list(MEMBER) },
  enrol: { id: shortText, store: shortText },
  add: { ...basis, id: shortText, url: shortText, role: ROLE, replaces: orNull(shortText) },
  promote: { ...basis, id: shortText, store: shortText, replaces: optional(shortText) },
  update: { ...basis, id: shortText, url: orNull(shortText), role: orNull(ROLE), isExchange: optional(oneOf([true])) },
  leave: { ...basis, id: shortText },
  remove: { ...basis, id: shortText, isForgotten: optional(oneOf([true])) },
  readmit: { ...basis, id: shortText, store: shortText },
  resize: { ...basis, voters: whole },
  recover: { ...basis, newGid: shortText, member: MEMBER },
  await: basis,
});

/** Applies every change inside `value`, in order. Returns `before` itself when nothing changes. Throws MalformedBytes. */
export function membershipAfter(before: Membership, instance: InstanceId, value: Value): Membership {
  if (!touchesMembership(value.bytes)) return before;
  let membership = before;
  for (const command of unpackBatch(value.bytes).commands) {
    const change = command.machine === MEMBERSHIP ? readSystemCommand<MembershipChange>(command, CHANGES) : null;
    if (change === null) continue;
    const after = changedMembership(membership, change, instance);
    if (!('code' in after)) membership = after;
  }
  return membership;
}

export class MembershipMachine extends SystemMachine<Membership, MembershipChange> {
  readonly name = MEMBERSHIP;

  constructor(founding: Membership) {
    invariant(founding.version === -1, 'one-membership', () => 'not a founding membership');
    super(founding, CHANGES);
  }

  get membership(): Membership {
    return this.row;
  }

  protected change(change: MembershipChange, { instance }: ApplyContext): Applied {
    const after = changedMembership(this.row, change, instance);
    if ('code' in after) return { rejected: after.reason, code: after.code };
    this.row = after;
    return { result: { gid: after.gid, version: after.version } };
  }
}
