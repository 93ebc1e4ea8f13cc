import assert from 'node:assert/strict';
import { test } from 'node:test';
import { machineLines } from '../../src/cli/machine-lines.js';
import type { MachineActivity } from '../../src/engine/views.js';

const NOW = Date.parse('2030-01-01T12:12:00Z');
const WELL = { timers: 9, overdueTimers: 0, overdueMs: 0, pendingEvents: 3, failures: 0, lastFailure: null };

function linesOf(activity: Partial<MachineActivity>, available = true): readonly string[] {
  const store = { kind: 'embedded', durable: true, available, warnings: [] };
  return machineLines([{ group: 'main', machineActivity: { holds: { ...WELL, ...activity } }, store }], NOW);
}

test('status says nothing about a healthy machine', () => {
  assert.deepEqual(linesOf({}), []);
});

test('status counts the failures of a machine, and names the last one', () => {
  const lastFailure = { instanceId: 4711, time: '2030-01-01T12:00:00.000Z', type: 'expire', isTimer: true };
  assert.deepEqual(linesOf({ failures: 3, lastFailure }), [
    'group main: machine holds has failed 3 times, most recently 12 min ago on the expire timer in instance 4711; search the logs for machine-failed',
  ]);
  const [line = ''] = linesOf({ failures: 1, lastFailure: { ...lastFailure, type: null, isTimer: false } });
  assert.match(line, /has failed once, 12 min ago on a command in/);
});

test('status shows overdue timers, and events that wait for the store', () => {
  assert.deepEqual(linesOf({ overdueTimers: 1, overdueMs: 61_000 }, false), [
    'group main: machine holds has 1 overdue timer, up to 61 s late',
    'group main: machine holds has 3 events waiting for the store',
  ]);
});
