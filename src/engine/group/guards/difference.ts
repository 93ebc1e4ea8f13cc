import type { InstanceId, NodeId } from '../../../core/ids.js';

/** Says that a majority of the voters has another state than this node. It is the evidence that the store keeps. */
export interface Difference {
  /** The group that this is about. */
  readonly gid: string | null;
  /** The instance after which the states were compared. */
  readonly version: InstanceId;
  /** Names of the machines whose state differs. */
  readonly machines: readonly string[];
  /** Checksums of the whole state. */
  readonly mine: number;
  readonly theirs: number;
  /** Voters that have the majority's state. */
  readonly peers: readonly NodeId[];
  /** When this was noticed, ISO 8601. */
  readonly at: string;
  /** The instance whose state has replaced this node's, or null. */
  readonly replacedAt: InstanceId | null;
}

/** Variable with the last difference. */
export const DIFFERENCE_VARIABLE = 'difference';

/** Returns the stored difference if this node still has the wrong state, or null. */
export function differenceIn(variables: ReadonlyMap<string, string>, gid: string | null): Difference | null {
  const difference = JSON.parse(variables.get(DIFFERENCE_VARIABLE) ?? 'null') as Difference | null;
  // After `paxmesh recover`, this node's state is that of a new cluster.
  return difference?.gid === gid && difference.replacedAt === null ? difference : null;
}

/** Says what differed, and when. */
export function describeDifference({ version, machines }: Difference): string {
  const what = machines.length === 0 ? 'the state' : `the state of ${machines.join(' and ')}`;
  return `${what} differed from the majority's after instance ${version}`;
}
