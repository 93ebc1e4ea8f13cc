import assert from 'node:assert/strict';
import { test } from 'node:test';
import { warn } from '../../packages/client/src/platform.js';

test('a warning is one line without commands for the terminal', ({ mock }) => {
  const printed = mock.method(console, 'warn', () => undefined);
  warn('stream é\n\u001b[2J\u009b\u202e has failed');
  assert.deepEqual(printed.mock.calls[0]?.arguments, ['stream é\\n\\u001b[2J\\u009b\\u202e has failed']);
});
