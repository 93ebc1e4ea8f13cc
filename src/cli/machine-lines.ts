import type { GroupStatus, MachineActivity } from '../engine/views.js';
import { printable } from './command.js';
import { timeOf } from './upgrade-lines.js';

type Group = Pick<GroupStatus, 'group' | 'machineActivity' | 'store'>;

/** Returns a line for each machine that has failed, that has overdue timers, or whose events can't be appended. */
export function machineLines(groups: readonly Group[], nowMs = Date.now()): readonly string[] {
  return groups.flatMap(({ group, machineActivity, store }) =>
    Object.entries(machineActivity).flatMap(([machine, activity]) => {
      const { overdueTimers, overdueMs, pendingEvents } = activity;
      const lines = [
        failureOf(activity, nowMs),
        overdueTimers > 0 && `has ${counted(overdueTimers, 'overdue timer')}, up to ${timeOf(overdueMs)} late`,
        // In a healthy group, some events are always on their way.
        pendingEvents > 0 && !store.available && `has ${counted(pendingEvents, 'event')} waiting for the store`,
      ];
      return lines.flatMap((line) => (line ? `group ${group}: machine ${machine} ${line}` : []));
    }),
  );
}

function failureOf({ failures, lastFailure }: MachineActivity, nowMs: number): string | null {
  if (lastFailure === null) return null;
  const { instanceId, time, type, isTimer } = lastFailure;
  const what = `${type === null ? 'a' : `the ${printable(type)}`} ${isTimer ? 'timer' : 'command'}`;
  const when = time === null ? '' : ` ${timeOf(Math.max(0, nowMs - Date.parse(time)))} ago`;
  const count = failures === 1 ? 'once,' : `${failures} times, most recently`;
  return `has failed ${count}${when} on ${what} in instance ${instanceId}; search the logs for machine-failed`;
}

function counted(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`;
}
