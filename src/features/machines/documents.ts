import { KEY_BYTES_MAX } from '../../base/checks.js';
import type { FeatureDocuments } from '../../http/features.js';
import { TIMER_BYTES_MAX } from './effects.js';
import { LARGE_ROW_LENGTH } from './machine-host.js';
import { ROW_LENGTH_MAX } from './rewrite-steps.js';
import { LIMIT_MS } from './time-limit.js';

const booking = { guest: 'ada', at: { $: 'Date', v: '2026-03-01T09:30:00.000Z' } };
const seats = {
  ...{ name: 'seats', version: 1, rows: 3, bytes: 1204, fieldCount: 2 },
  fields: [
    { name: 'sold', type: 'value', rows: 1, bytes: 194 },
    { name: 'bookings', type: 'Map', rows: 1, bytes: 398 },
  ],
  ...{ timers: 1, failingTimers: 0, failures: 0, lastFailure: null, withoutCode: ['c'] },
};
const timer = {
  ...{ name: 'hold/A1', command: { type: 'release', seat: 'A1' } },
  ...{ dueAt: '2026-03-01T09:45:00.000Z', dueInMs: 840_000, failures: 0, crashes: 0 },
};

export const documents: FeatureDocuments = {
  components: {
    MachineList: { machines: [seats] },
    QueryTypes: { types: ['newest'] },
    RowPage: {
      ...{ type: 'Map', size: 1, searched: 1 },
      items: [{ key: 'A1', value: booking, etag: '"5d1c07b2-64"' }],
      next: null,
    },
    Repaired: { instanceId: 1204, index: 0 },
    TimerPage: { size: 1, items: [timer], next: null },
  },
  requests: { putRow: { 'application/json': { guest: 'ada' } } },
  limits: [
    ['Time of a command or query of `defineMachine`', `about ${LIMIT_MS / 1000} s`, '422 `too-much-work`'],
    ["A command's changes, events and result together", 'a third more than a value', '422 `too-much-work`'],
    ["Name of a machine's timer", { bytes: KEY_BYTES_MAX }, '`machine-failed` for the command that sets it'],
    ["Command of a machine's timer", { bytes: TIMER_BYTES_MAX }, '`machine-failed` for the command that sets it'],
    [
      "One field or entry of a machine's state",
      { bytes: LARGE_ROW_LENGTH },
      'it works, but is slow, and logs `large-row`',
    ],
    ['Timers that a machine fires', 'thousands per second, and at most 50,000', 'they fire late'],
    ['One field or entry after `migrate`', { bytes: ROW_LENGTH_MAX }, 'the former version stays in use'],
  ],
};
