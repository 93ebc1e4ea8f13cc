import type { InstanceId, NodeId } from '../../../core/ids.js';

/**
 * Records that a majority of the voters has a different state from this node. The store keeps it across restarts, and as
 * evidence.
 */
export interface Difference {
  /** The group's gid when the difference was found. */
  readonly gid: string | null;
  /** The instance after which the states were compared. */
  readonly version: InstanceId;
  /** Names of the machines whose state differs. */
  readonly machines: readonly string[];
  /** Checksums of the whole state, on this node and on the majority. */
  readonly mine: number;
  readonly theirs: number;
  /** Voters that have the majority's state. */
  readonly peers: readonly NodeId[];
  /** When this was noticed, ISO 8601. */
  readonly at: string;
  /** The instance of the checkpoint that has replaced this node's state, or null until then. */
  readonly replacedAt: InstanceId | null;
  /** Set if the state differed from this node's own before a crash (replay-check.ts). The checksums are then 0. */
  readonly isOfReplay?: true;
}

/** Variable with the last difference. */
export const DIFFERENCE_VARIABLE = 'difference';

/** Returns the stored difference if this node still has the wrong state, or null. */
export function differenceIn(variables: ReadonlyMap<string, string>, gid: string | null): Difference | null {
  const difference = JSON.parse(variables.get(DIFFERENCE_VARIABLE) ?? 'null') as Difference | null;
  // A difference under another gid no longer counts, because `paxmesh recover` has made this node's state the right one.
  return difference?.gid === gid && difference.replacedAt === null ? difference : null;
}

/** Says what differed, and when. */
export function describeDifference({ version, machines, isOfReplay }: Difference): string {
  const what = machines.length === 0 ? 'the state' : `the state of ${machines.join(' and ')}`;
  if (isOfReplay) {
    const advice = 'if its rules were edited, deploy the former code again, and make the change as a new version';
    return `${what} after replaying instance ${version} differed from that before the restart (${advice})`;
  }
  return `${what} differed from the majority's after instance ${version}`;
}
