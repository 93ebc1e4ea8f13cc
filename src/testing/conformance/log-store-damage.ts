// What a store must find that checks its data itself. A database usually does that for its users.
import assert from 'node:assert/strict';
import { BLOCK_BYTES } from '../../engine/log-store.js';
import {
  ballot,
  blockOf,
  bytesOf,
  type FragileMedium,
  logOfTen,
  one,
  record,
  StoreWorld,
  textsOf,
} from './log-store-world.js';
import type { RegisterTest } from './register.js';

/** Registers tests that damage the data of a `LogStore`, in addition to those of `logStoreSuite`. */
export function damagedStoreSuite(register: RegisterTest, newMedium: () => Promise<FragileMedium>): void {
  const world = new StoreWorld(newMedium);
  const test = world.cleaning(register);

  test('a damaged closed record is dropped, hides no vote, and can be learned again', async () => {
    const medium = await logOfTen(world);
    await medium.flipRecord('main', 4);
    let store = await world.opened(medium);
    const loaded = await store.load('main');
    assert.deepEqual(
      loaded.damage.map(({ instance, hidesVote }) => ({ instance, hidesVote })),
      [{ instance: 4, hidesVote: false }],
    );
    assert.equal(loaded.last?.instance, 9);
    assert.deepEqual(await textsOf(store, 'main'), ['value 0', 'value 1', 'value 2', 'value 3']);
    assert.deepEqual(await textsOf(store, 'main', 4), []);
    await store.commit(one('main', record(4, 'value 4', { chosen: true })));
    assert.equal((await textsOf(store, 'main')).length, 10);
    store = await world.restarted(store, medium);
    assert.deepEqual((await store.load('main')).damage, []);
    assert.deepEqual((await store.load('other')).damage, []);
  });

  test('a missing closed record is noticed', async () => {
    const medium = await logOfTen(world);
    await medium.loseRecord('main', 4);
    const store = await world.opened(medium);
    const { damage } = await store.load('main');
    assert.deepEqual(
      damage.map(({ instance, hidesVote }) => ({ instance, hidesVote })),
      [{ instance: 4, hidesVote: false }],
    );
  });

  for (const how of ['flipRecord', 'loseRecord'] as const) {
    test(`a missing newest record may hide a vote (${how})`, async () => {
      const medium = await logOfTen(world);
      await medium[how]('main', 9);
      const store = await world.opened(medium);
      const loaded = await store.load('main');
      assert.equal(loaded.last?.instance, 8);
      assert.ok(loaded.damage.some(({ instance, hidesVote }) => instance === 9 && hidesVote));
      assert.deepEqual(await textsOf(store, 'main', 9), []);
      assert.deepEqual((await store.load('other')).damage, []);
    });
  }

  test('a damaged promise may hide a vote', async () => {
    const medium = await logOfTen(world);
    await medium.flipPromise('main');
    const store = await world.opened(medium);
    const loaded = await store.load('main');
    assert.ok(loaded.damage.some(({ hidesVote }) => hidesVote));
    assert.equal((await textsOf(store, 'main')).length, 10);
    assert.deepEqual((await store.load('other')).damage, []);
  });

  test('a vote that may be lost is remembered until the next promise', async () => {
    const medium = await logOfTen(world);
    await medium.flipRecord('main', 9);
    let store = await world.opened(medium);
    await store.load('main');
    await store.commit(one('main', record(9, 'learned', { chosen: true }), record(10, 'learned', { chosen: true })));
    store = await world.restarted(store, medium);
    assert.ok((await store.load('main')).damage.some(({ hidesVote }) => hidesVote));
    assert.equal((await textsOf(store, 'main')).length, 11);
    await store.commit(one('main', { type: 'promise', ballot: ballot(99) }));
    store = await world.restarted(store, medium);
    assert.deepEqual((await store.load('main')).damage, []);
  });

  for (const how of ['flipRecord', 'loseRecord'] as const) {
    test(`damage before it is found when the record is read (${how})`, async () => {
      const medium = await logOfTen(world);
      await medium[how]('main', 2);
      const store = await world.opened(medium);
      assert.deepEqual((await store.load('main', 5)).damage, []);
      assert.deepEqual(await textsOf(store, 'main'), ['value 0', 'value 1']);
      assert.deepEqual(await textsOf(store, 'main', 2), []);
      assert.equal((await textsOf(store, 'main', 3)).length, 7);
      assert.equal((await store.load('main')).damage.length, 1);
    });

    test(`damage after it is found at load (${how})`, async () => {
      const medium = await logOfTen(world);
      await medium[how]('main', 5);
      const store = await world.opened(medium);
      const { damage } = await store.load('main', 5);
      assert.deepEqual(
        damage.map(({ instance, hidesVote }) => [instance, hidesVote]),
        [[5, false]],
      );
    });

    test(`a missing newest record may hide a vote, wherever the load starts (${how})`, async () => {
      for (const from of [5, 9, 10, 1000]) {
        const medium = await logOfTen(world);
        await medium[how]('main', 9);
        const store = await world.opened(medium);
        const { damage } = await store.load('main', from);
        assert.ok(damage.some(({ instance, hidesVote }) => instance === 9 && hidesVote));
      }
    });
  }

  test('a damaged promise may hide a vote', async () => {
    const medium = await logOfTen(world);
    await medium.flipPromise('main');
    const store = await world.opened(medium);
    assert.ok((await store.load('main', 9)).damage.some(({ hidesVote }) => hidesVote));
    assert.equal((await textsOf(store, 'main')).length, 10);
  });

  for (const how of ['flipBlock', 'loseBlock'] as const) {
    test(`a damaged block is read as null, and the others are not affected (${how})`, async () => {
      const medium = await world.medium();
      const store = await world.opened(medium);
      for (let index = 0; index < 3; index++) await store.putBlock('main', 'c', index, bytesOf(`block ${index}`));
      await store.close();
      await medium[how]('main', 'c', 1);
      const next = await world.opened(medium);
      assert.deepEqual(await Promise.all([0, 1, 2].map((index) => blockOf(next, 'main', 'c', index))), [
        'block 0',
        null,
        'block 2',
      ]);
      await next.putBlock('main', 'c', 1, bytesOf('fetched again'));
      assert.equal(await blockOf(next, 'main', 'c', 1), 'fetched again');
    });
  }

  test('a dropped checkpoint gives its space back', async () => {
    const medium = await world.medium();
    const store = await world.opened(medium);
    for (let index = 0; index < 5; index++) await store.putBlock('main', 'c', index, new Uint8Array(BLOCK_BYTES));
    assert.ok((await medium.blockBytes()) >= 5 * BLOCK_BYTES);
    await store.dropCheckpoint('main', 'c');
    assert.equal(await medium.blockBytes(), 0);
  });

  test('an invalid name, an invalid index and a block that is too large are refused', async () => {
    const medium = await world.medium();
    const store = await world.opened(medium);
    for (const name of ['', '../c', 'a/b', 'A', '-a', 'a\0b', `a${'b'.repeat(63)}`]) {
      await assert.rejects(store.putBlock('main', name, 0, bytesOf('x')), RangeError);
      await assert.rejects(store.readBlock('main', name, 0), RangeError);
      await assert.rejects(store.dropCheckpoint('main', name), RangeError);
    }
    for (const index of [-1, 0.5, Number.NaN]) {
      await assert.rejects(store.putBlock('main', 'c', index, bytesOf('x')), RangeError);
    }
    await assert.rejects(store.putBlock('main', 'c', 0, new Uint8Array(BLOCK_BYTES + 1)), RangeError);
    assert.deepEqual(await store.checkpoints('main'), []);
  });
}
