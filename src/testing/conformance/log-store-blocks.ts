// The part of the suite for log stores about the blocks of checkpoints.
import assert from 'node:assert/strict';
import { StoreFenced } from '../../engine/errors.js';
import { BLOCK_BYTES } from '../../engine/log-store.js';
import { blockOf, bytesOf, type StoreWorld } from './log-store-world.js';
import type { RegisterTest } from './register.js';

/** Bytes of every kind, different for each seed. */
function noise(length: number, seed: number): Uint8Array {
  const bytes = new Uint8Array(length);
  for (let at = 0, state = seed; at < length; at++) {
    state = (state * 1_103_515_245 + 12_345) & 0x7fff_ffff;
    bytes[at] = state >>> 16;
  }
  return bytes;
}

export function blockSuite(test: RegisterTest, world: StoreWorld): void {
  test('blocks are read after a restart, up to the largest one', async () => {
    const medium = await world.medium();
    const store = await world.opened(medium);
    const blocks = [noise(BLOCK_BYTES, 1), noise(BLOCK_BYTES, 2), noise(BLOCK_BYTES, 3), noise(77, 4)];
    for (const [index, bytes] of blocks.entries()) await store.putBlock('main', 'c4711', index, bytes);
    for (const [index, bytes] of blocks.entries()) {
      assert.equal(Buffer.compare((await store.readBlock('main', 'c4711', index)) ?? new Uint8Array(), bytes), 0);
    }
    const next = await world.restarted(store, medium);
    for (const [index, bytes] of blocks.entries()) {
      assert.equal(Buffer.compare((await next.readBlock('main', 'c4711', index)) ?? new Uint8Array(), bytes), 0);
    }
    assert.equal(await next.readBlock('main', 'c4711', 4), null);
    assert.deepEqual(await next.checkpoints('main'), ['c4711']);
    assert.deepEqual(await next.groups(), []);
  });

  test('a block may be empty, and blocks may be written in any order', async () => {
    const medium = await world.medium();
    const store = await world.opened(medium);
    await store.putBlock('main', 'c', 7, bytesOf('seven'));
    await store.putBlock('main', 'c', 2, new Uint8Array());
    const next = await world.restarted(store, medium);
    assert.deepEqual(await Promise.all([0, 1, 2, 3, 6, 7, 8].map((index) => blockOf(next, 'main', 'c', index))), [
      null,
      null,
      '',
      null,
      null,
      'seven',
      null,
    ]);
  });

  test('a block that is written again is replaced, even by a shorter one', async () => {
    const medium = await world.medium();
    const store = await world.opened(medium);
    await store.putBlock('main', 'c', 0, bytesOf('the first and longer one'));
    await store.putBlock('main', 'c', 1, bytesOf('neighbor'));
    await store.putBlock('main', 'c', 0, bytesOf('second'));
    assert.equal(await blockOf(store, 'main', 'c', 0), 'second');
    const next = await world.restarted(store, medium);
    assert.equal(await blockOf(next, 'main', 'c', 0), 'second');
    await next.putBlock('main', 'c', 0, bytesOf('third'));
    assert.equal(await blockOf(next, 'main', 'c', 0), 'third');
    assert.equal(await blockOf(next, 'main', 'c', 1), 'neighbor');
  });

  test('blocks belong to their group and checkpoint', async () => {
    const medium = await world.medium();
    const store = await world.opened(medium);
    const blocks = [
      ['main', 'c1'],
      ['main', 'c10'],
      ['main2', 'c1'],
      ['MAIN', 'c1'],
      ['../main', 'c1'],
      ['ü/:*?', 'c1'],
    ] as const;
    for (const [group, name] of blocks) await store.putBlock(group, name, 0, bytesOf(`${group} ${name}`));
    const next = await world.restarted(store, medium);
    for (const [group, name] of blocks) assert.equal(await blockOf(next, group, name, 0), `${group} ${name}`);
    assert.deepEqual([...(await next.checkpoints('main'))].sort(), ['c1', 'c10']);
    assert.deepEqual(await next.checkpoints('../main'), ['c1']);
    assert.deepEqual(await next.checkpoints('nobody'), []);
    await next.dropCheckpoint('main', 'c1');
    assert.equal(await blockOf(next, 'main', 'c1', 0), null);
    assert.deepEqual(await next.checkpoints('main'), ['c10']);
    for (const [group, name] of blocks.slice(1)) assert.equal(await blockOf(next, group, name, 0), `${group} ${name}`);
  });

  test('a dropped checkpoint does not come back', async () => {
    const medium = await world.medium();
    const store = await world.opened(medium);
    for (let index = 0; index < 5; index++) await store.putBlock('main', 'c', index, noise(BLOCK_BYTES, index));
    await store.putBlock('main', 'other', 0, noise(BLOCK_BYTES, 9));
    await store.dropCheckpoint('main', 'c');
    await store.dropCheckpoint('main', 'other');
    await store.dropCheckpoint('main', 'never-there');
    const next = await world.restarted(store, medium);
    assert.deepEqual(await next.checkpoints('main'), []);
    assert.equal(await next.readBlock('main', 'c', 0), null);
    await next.putBlock('main', 'c', 1, bytesOf('anew'));
    assert.deepEqual([await blockOf(next, 'main', 'c', 0), await blockOf(next, 'main', 'c', 1)], [null, 'anew']);
  });

  test('written buffers may be reused, and read ones belong to the reader', async () => {
    const store = await world.opened(await world.medium());
    const bytes = Buffer.from('untouched');
    await store.putBlock('main', 'c', 0, bytes);
    bytes.fill(0);
    (await store.readBlock('main', 'c', 0))?.fill(1);
    assert.equal(await blockOf(store, 'main', 'c', 0), 'untouched');
  });

  test('a fenced process can neither write nor drop blocks', async () => {
    const medium = await world.medium();
    const old = await world.opened(medium);
    await old.putBlock('main', 'c', 0, bytesOf('mine'));
    const young = await world.opened(medium);
    await assert.rejects(old.putBlock('main', 'c', 0, bytesOf('stale')), StoreFenced);
    await assert.rejects(old.putBlock('main', 'other', 0, bytesOf('stale')), StoreFenced);
    await assert.rejects(old.dropCheckpoint('main', 'c'), StoreFenced);
    assert.deepEqual(await young.checkpoints('main'), ['c']);
    assert.equal(await blockOf(young, 'main', 'c', 0), 'mine');
  });
}
