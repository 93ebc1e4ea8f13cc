import { KEY_BYTES_MAX } from '../../base/checks.js';
import type { FeatureDocuments } from '../../http/features.js';
import { TIMER_BYTES_MAX } from './effects.js';
import { LARGE_ROW_LENGTH } from './machine-host.js';
import { ROW_LENGTH_MAX } from './rewrite-steps.js';
import { LIMIT_MS } from './time-limit.js';

export const documents: FeatureDocuments = {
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
