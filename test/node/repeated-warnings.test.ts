import assert from 'node:assert/strict';
import { performance } from 'node:perf_hooks';
import { test } from 'node:test';
import { RepeatedWarnings } from '../../src/node/repeated-warnings.js';

test('a day-long outage logs a few lines, and the next outage is logged immediately', ({ mock }) => {
  let now = 0;
  mock.method(performance, 'now', () => now);
  const written: unknown[] = [];
  const warnings = new RepeatedWarnings(({ fields }) => void written.push(fields['suppressed'] ?? fields['who']));
  const fail = (who: string) =>
    warnings.add({ name: 'mesh-dial-failed', level: 'warn', fields: { who, reason: `no answer after ${now} ms` } });
  for (; now < 86_400_000; now += 2000) fail('b');
  assert.equal(written[0], 'b');
  assert.ok(written.length > 10 && written.length < 40, `${written.length} lines`);
  written.length = 0;
  fail('c');
  now += 120_000;
  fail('b');
  assert.deepEqual(written, ['c', 'b']);
});
