import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Random } from '../../../src/core/random.js';
import { bullmqCommand } from '../../../test/state/bullmq-commands.js';
import { EPOCH_MS } from '../../../test/state/feed.js';
import { COMMANDS } from '../src/state/commands.js';

test('the random histories of groups have all commands of BullMQ', () => {
  const random = new Random(1);
  const drawn = new Set(Array.from({ length: 2000 }, () => bullmqCommand(random, EPOCH_MS)[0]));
  assert.deepEqual(
    Object.keys(COMMANDS).filter((name) => !drawn.has(name)),
    [],
  );
});
