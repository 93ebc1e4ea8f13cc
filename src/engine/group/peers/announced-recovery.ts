// Lets a node replay the log through a recovery, which is the only way into a group whose machines have no snapshots.
//
// The older part of that log names the former gid, and a node that took it for its own would be refused by its peers, and accepted by
// the old members. So the sender first announces the recovery, and only teaches that part after the node has confirmed. The node then
// uses the announced gid, and neither votes nor answers, until its log has reached the recovery. The announcement is stored no later
// than the first entry, because the node can restart in between. It repeats what the sender's replicated state says, and has no
// effect after the replay.
import type { InstanceId } from '../../../core/ids.js';

export interface AnnouncedRecovery {
  /** Null if only the list in `main` has named the recovery. */
  readonly gid: string | null;
  /** See Membership.recoveredAt. */
  readonly instance: InstanceId;
}

export const NO_RECOVERY: AnnouncedRecovery = { gid: null, instance: -1 };
export const ANNOUNCED_VARIABLE = 'announced';

export function announcedIn(variables: ReadonlyMap<string, string>): AnnouncedRecovery {
  return JSON.parse(variables.get(ANNOUNCED_VARIABLE) ?? 'null') ?? NO_RECOVERY;
}
