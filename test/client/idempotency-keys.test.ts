import assert from 'node:assert/strict';
import { test } from 'node:test';
import { IdempotencyKeys } from '../../packages/client/src/idempotency-keys.js';

test('the server keeps the key of each write that is still in flight', () => {
  const keys = new IdempotencyKeys();
  const [first, second, third] = [keys.next(), keys.next(), keys.next()];
  keys.ended(second);
  assert.equal(keys.release, first);
  keys.ended(first);
  assert.equal(keys.release, third);
});
