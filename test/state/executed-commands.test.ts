import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { ExecutedCommands, WINDOW } from '../../src/state/metadata/executed-commands.js';

test('the table agrees with a set inside its window, even when it is saved in between', () => {
  const sequence = fc.oneof(fc.nat({ max: 100 }), fc.nat({ max: WINDOW - 1 }));
  fc.assert(
    fc.property(fc.array(fc.record({ sequence, isSaved: fc.boolean() }), { maxLength: 200 }), (steps) => {
      let once = new ExecutedCommands();
      const model = new Set<number>();
      for (const step of steps) {
        const id = { origin: 'a', sequence: step.sequence };
        assert.equal(once.isNew(id), !model.has(step.sequence));
        once.add(id, 0);
        model.add(step.sequence);
        if (!step.isSaved) continue;
        const saved = ExecutedCommands.of(once.rows());
        assert.equal(saved.checksum, once.checksum);
        once = saved;
      }
    }),
  );
});

test('a node that restarts again and again takes little space, and only for a while', () => {
  const once = new ExecutedCommands();
  const size = () => JSON.stringify(once.rows()).length;
  once.add({ origin: 'other', sequence: 0 }, 0);
  const before = size();
  for (let start = 0; start < 100; start++) {
    for (let sequence = 0; sequence < 10; sequence++) once.add({ origin: `a~${start}`, sequence }, start);
  }
  assert.ok(size() - before < 100 * 100, `${size()} characters`);
  once.add({ origin: 'other', sequence: 1 }, 200);
  once.forgetBefore(200);
  assert.equal(size(), before + 2);
});

test('commands older than the window count as executed', () => {
  const once = new ExecutedCommands();
  once.add({ origin: 'a', sequence: 3 * WINDOW }, 0);
  assert.equal(once.isNew({ origin: 'a', sequence: 2 * WINDOW }), false);
  assert.equal(once.isNew({ origin: 'a', sequence: 2 * WINDOW + 1 }), true);
  assert.equal(once.isNew({ origin: 'b', sequence: 0 }), true);
});

test('moving the window clears old marks', () => {
  const once = new ExecutedCommands();
  for (let sequence = 0; sequence < 10; sequence++) once.add({ origin: 'a', sequence }, 0);
  once.add({ origin: 'a', sequence: WINDOW + 4 }, 1);
  assert.equal(once.isNew({ origin: 'a', sequence: WINDOW + 3 }), true);
  assert.equal(once.isNew({ origin: 'a', sequence: 9 }), false);
});

test('a snapshot remembers the commands of a process that has just passed 2^32 of them', () => {
  const once = new ExecutedCommands();
  const ids = [2 ** 32 - 1, 2 ** 32].map((sequence) => ({ origin: 'a', sequence }));
  for (const id of ids) once.add(id, 0);
  const saved = ExecutedCommands.of(once.rows());
  for (const id of ids) assert.equal(saved.isNew(id), false);
});
