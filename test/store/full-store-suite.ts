// The part of the contract of a log store that needs a small medium: operations that free space work when it is full.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { BLOCK_BYTES, type LogStore } from '../../src/engine/log-store.js';
import { ballot, bytesOf, type Medium, one, record } from '../../src/testing/conformance/log-store-world.js';

/** `medium`: with space for some megabytes. */
export function fullStoreTest(name: string, medium: () => Promise<Pick<Medium, 'store' | 'destroy'>>): void {
  test(`${name}: a full store opens again, takes votes, and gives space back`, async () => {
    const { store: newStore, destroy } = await medium();
    let store = newStore();
    await store.open();
    let next = 0;
    try {
      // The engine stops long before.
      while (share(store) > 0.02) {
        await store.commit(one('main', record(next, 'x'.repeat(50_000))));
        next++;
      }
      for (let start = 0; start < 2; start++) {
        await store.close();
        store = newStore();
        await store.open();
        const { damage, last } = await store.load('main');
        assert.deepEqual([damage, last?.instance], [[], next - 1]);
        await store.commit(one('main', { type: 'promise', ballot: ballot(start + 1) }));
      }
      await store.trim('main', next - 1);
      while (share(store) < 0.5) await new Promise((resolve) => setTimeout(resolve, 10));
      await store.putBlock('main', 'c', 0, bytesOf('x'.repeat(BLOCK_BYTES)));
      assert.equal((await store.load('main')).promised.round, 2);
    } finally {
      await store.close();
      await destroy();
    }
  });
}

function share({ space: { total, free } }: LogStore): number {
  return free / total;
}
