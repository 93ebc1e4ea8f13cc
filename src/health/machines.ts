// Warnings about the user's machines: failed commands and timers, overdue timers, indexes and migrations.
import type { GroupStatus, MachineActivity } from '../engine/views.js';
import type { Warning } from './warning.js';
import { counted, timeOf } from './words.js';

/** A failure needs attention for as long as the alert PaxmeshMachineFailed fires. A failing timer is retried more often. */
const RECENT_MS = 3_600_000;

/** Its summary continues "machine NAME". */
type Finding = Omit<Warning, 'subject' | 'groups'>;

/** `newest` is the report on a group that has applied most. */
export function machineWarnings(newest: GroupStatus, nowMs: number): readonly Warning[] {
  return Object.entries(newest.machineActivity).flatMap(([name, activity]) => {
    return [failureOf(activity, nowMs), overdueOf(activity), indexesOf(activity), migrationOf(activity)].flatMap(
      (finding): Warning | [] => {
        if (finding === null) return [];
        const summary = `machine ${name} ${finding.summary}`;
        return { ...finding, subject: { kind: 'machine', name }, groups: [newest.group], summary };
      },
    );
  });
}

export function failureOf(
  { failures, lastFailure }: Pick<MachineActivity, 'failures' | 'lastFailure'>,
  nowMs: number,
): Finding | null {
  if (lastFailure === null) return null;
  const { instanceId, time, type, isTimer } = lastFailure;
  const ageMs = time === null ? null : Math.max(0, nowMs - Date.parse(time));
  const what = `${type === null ? 'a' : `the ${type}`} ${isTimer ? 'timer' : 'command'}`;
  const count = failures === 1 ? 'its only failure' : `the last of ${failures} failures`;
  const isRecent = ageMs !== null && ageMs < RECENT_MS;
  const fix = isTimer ? 'deploy a fix; a timer that fails is tried again' : 'deploy a fix';
  const when = ageMs === null ? '' : ageMs < 1000 ? ' just now' : ` ${timeOf(ageMs)} ago`;
  return {
    severity: isRecent ? 'warning' : 'notice',
    summary: `failed on ${what}${when}`,
    advice: [
      { text: `that was ${count}, in instance ${instanceId}` },
      ...(isRecent ? [{ text: `search the logs for machine-failed, and ${fix}` }] : []),
    ],
  };
}

function overdueOf({ overdueTimers, overdueMs }: MachineActivity): Finding | null {
  if (overdueTimers === 0) return null;
  return {
    severity: 'warning',
    summary: `has ${counted(overdueTimers, 'overdue timer')}, up to ${timeOf(overdueMs)} late`,
    advice: [
      { text: 'timers wait without a quorum, on a full store, if no voter has their code, or if they are too many' },
    ],
  };
}

function indexesOf({ failedIndexes }: MachineActivity): Finding | null {
  if (failedIndexes === undefined) return null;
  return {
    severity: 'warning',
    summary: `can't look anything up in an index of ${failedIndexes.join(' and ')}`,
    advice: [{ text: 'search the logs for index-failed, and repair the entry that it names, or fix keyOf' }],
  };
}

function migrationOf({ migration }: MachineActivity): Finding | null {
  if (migration === null) return null;
  const { version, node, failure: cause } = migration;
  const change = `migrated to version ${version}`;
  if (cause === null)
    return { severity: 'notice', summary: `is being ${change} on ${node}, and its commands wait`, advice: [] };
  const advice = [{ text: 'deploy a fix; until then, it is tried again after growing pauses' }];
  return { severity: 'warning', summary: `can't be ${change}, and keeps running as it is`, cause, advice };
}
