// Locks and semaphores whose names are equal, or differ only by a suffix such as `/0`.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { FEATURES } from '../../../src/features/index.js';
import type { LockView } from '../../../src/features/locks/locks.js';
import { TableState } from '../../../src/state/table-state.js';
import { codeOf, commandOf, resultOf, runAndSettle } from '../../state/feed.js';

interface Request {
  readonly name: string;
  readonly owner: string;
  readonly slots?: number | undefined;
}

function newLocks() {
  const state = new TableState(FEATURES);
  let instance = 0;
  const run = (order: object, more = {}) => {
    const context = { instance: ++instance, index: 0, timeMs: 0, wallMs: 0 };
    return runAndSettle(state, { ...commandOf('lock', order), ...more }, context);
  };
  const acquire = (request: Request, more = {}) => run({ op: 'acquire', ttlMs: 60_000, ...request }, more);
  return {
    acquire,
    wait: (request: Request) => acquire(request, { key: `k${instance}`, waitMs: 8000 }),
    release: (name: string, fence: number) => run({ op: 'release', name, fence }),
    holderOf: (name: string) => state.query({ name }, { machine: 'lock', timeMs: 0 }) as LockView | null,
  };
}

test('a lock that is not a slot is never offered to the waiters of a semaphore', () => {
  for (const name of ['gpu', 'gpu/', 'gpu/-1', 'gpu/00', 'gpu/1', 'gpu//0', 'gpu/0/', 'gpu/0/0']) {
    const { acquire, wait } = newLocks();
    acquire({ name: 'gpu', owner: 'ada', slots: 1 });
    assert.equal(codeOf(wait({ name: 'gpu', owner: 'bob', slots: 1 })), 'lock-held');
    assert.equal(codeOf(acquire({ name, owner: 'carol' })), null, name);
  }
});

test('a waiter that changes its request does not get the lock that was offered for the earlier one', () => {
  for (const [offered, before, after] of [
    ['gpu', undefined, 1],
    ['gpu/0', 1, undefined],
    ['gpu/1', 2, 1],
  ] as const) {
    const { acquire, wait, release, holderOf } = newLocks();
    for (const name of ['gpu', 'gpu/0', 'gpu/1']) acquire({ name, owner: 'ada' });
    wait({ name: 'gpu', owner: 'bob', slots: before });
    release(offered, (holderOf(offered) as LockView).fence);
    assert.equal(holderOf(offered)?.owner, 'bob');
    assert.equal(codeOf(wait({ name: 'gpu', owner: 'bob', slots: after })), 'lock-held', offered);
  }
});

test('a request only gets a lock that it asked for and that has no other holder, whatever the names are', () => {
  const step = fc.record({
    op: fc.constantFrom('acquire', 'wait', 'wait', 'release'),
    name: fc.constantFrom('a', 'a', 'a/', 'a/0', 'a/1', 'a/-1', 'a/0/0'),
    owner: fc.constantFrom('ada', 'bob'),
    slots: fc.constantFrom(undefined, 1, 2),
  });
  fc.assert(
    fc.property(fc.array(step, { minLength: 30, maxLength: 60 }), (steps) => {
      const locks = newLocks();
      const fences = new Map<string, number>();
      for (const { op, ...request } of steps) {
        const { name, slots } = request;
        if (op === 'release') {
          const fence = fences.get(name);
          if (fence !== undefined) resultOf(locks.release(name, fence));
          fences.delete(name);
          continue;
        }
        const answer = locks[op](request);
        if ('rejected' in answer) continue;
        const { name: granted = name, fence } = answer.result as LockView;
        const wanted = slots === undefined ? [name] : [`${name}/0`, `${name}/1`].slice(0, slots);
        assert.ok(wanted.includes(granted) && !fences.has(granted), granted);
        assert.equal(locks.holderOf(granted)?.fence, fence);
        fences.set(granted, fence);
      }
    }),
  );
});
