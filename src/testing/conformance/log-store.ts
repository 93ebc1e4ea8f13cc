// The contract of a log store as tests. Every store must pass them, ours or an app's.
import assert from 'node:assert/strict';
import { NO_BALLOT } from '../../core/ballot.js';
import { StoreFenced } from '../../engine/errors.js';
import type { LogStore } from '../../engine/log-store.js';
import { CommitRun, Workload } from './commit-run.js';
import { beginSuite } from './log-store-begin.js';
import { blockSuite } from './log-store-blocks.js';
import { ballot, type Medium, one, record, records, StoreWorld, textOf, textsOf } from './log-store-world.js';
import { named, type RegisterTest } from './register.js';

/**
 * Registers the tests that every `LogStore` must pass, with `test` of node:test, Vitest or Jest. `newMedium` returns an
 * empty storage medium.
 */
export function logStoreSuite(register: RegisterTest, newMedium: () => Promise<Medium>): void {
  const world = new StoreWorld(newMedium);
  const test = world.cleaning(register);
  const freshMedium = (): Promise<Medium> => world.medium();
  const opened = (medium: Medium): Promise<LogStore> => world.opened(medium);
  const restarted = (store: LogStore, medium: Medium): Promise<LogStore> => world.restarted(store, medium);
  const texts = textsOf;

  test('a store keeps its identity', async () => {
    const medium = await freshMedium();
    const first = medium.store();
    const founding = await first.open();
    assert.ok(founding.identity.length >= 8);
    await first.close();
    const second = medium.store();
    const opening = await second.open();
    assert.equal(opening.identity, founding.identity);
    assert.ok(opening.epoch > founding.epoch);
    await second.close();
  });

  test('two new stores have different identities', async () => {
    const [one, two] = [(await freshMedium()).store(), (await freshMedium()).store()];
    assert.notEqual((await one.open()).identity, (await two.open()).identity);
    await Promise.all([one.close(), two.close()]);
  });

  test('a group without writes is empty and not listed', async () => {
    const store = await opened(await freshMedium());
    assert.deepEqual(await store.load('main'), {
      promised: NO_BALLOT,
      firstKept: 0,
      last: null,
      variables: new Map(),
      damage: [],
    });
    assert.deepEqual(await store.groups(), []);
    assert.deepEqual(await store.read('main', 0, 10, 1000), []);
  });

  test('all fields of a commit are read after a restart', async () => {
    const medium = await freshMedium();
    const store = await opened(medium);
    const vote = record(0, 'ärger\u0000', { ballot: ballot(2 ** 40, 'node-b'), chosen: true, checksum: 0xffffffff });
    const tail = record(1, '', { ballot: ballot(3, 'c'), checksum: 0 });
    await store.commit([
      {
        group: 'main',
        writes: [{ type: 'promise', ballot: ballot(2 ** 41, 'c') }, vote, tail],
      },
      { group: 'other', writes: [{ type: 'variable', name: 'membership', json: '{"a":"ü"}' }] },
    ]);
    const next = await restarted(store, medium);
    const main = await next.load('main');
    assert.deepEqual(main.promised, ballot(2 ** 41, 'c'));
    assert.equal(main.firstKept, 0);
    assert.deepEqual(main.damage, []);
    assert.equal(main.last?.instance, 1);
    assert.equal(main.last.value.bytes.byteLength, 0);
    const [first] = await next.read('main', 0, 1, 1000);
    assert.ok(first !== undefined);
    assert.deepEqual(
      { ...first, value: { id: first.value.id, text: textOf(first.value.bytes) } },
      {
        instance: 0,
        ballot: vote.ballot,
        chosen: true,
        checksum: 0xffffffff,
        value: { id: vote.value.id, text: 'ärger\u0000' },
      },
    );
    assert.deepEqual([...(await next.groups())].sort(), ['main', 'other']);
    const other = await next.load('other');
    assert.deepEqual(other.variables, new Map([['membership', '{"a":"ü"}']]));
    assert.deepEqual(other.promised, NO_BALLOT);
    assert.deepEqual(other.damage, []);
  });

  test('random commits, trims and checkpoints match a model after each restart', async () => {
    const medium = await freshMedium();
    const run = new CommitRun(new Workload(5));
    for (let life = 0; life < 4; life++) assert.equal(await run.go(medium.store(), 60), null);
  });

  test('read returns records in order within its limits, and at least one', async () => {
    const store = await opened(await freshMedium());
    await store.commit(one('main', ...records(0, 9)));
    assert.deepEqual(await texts(store, 'main', 8), ['value 8', 'value 9']);
    assert.deepEqual(await texts(store, 'main', 2, 3), ['value 2', 'value 3', 'value 4']);
    assert.equal((await store.read('main', 0, 100, 20)).length, 2);
    assert.equal((await store.read('main', 0, 100, 21)).length, 3);
    assert.equal((await store.read('main', 0, 100, 1)).length, 1);
    assert.deepEqual(await store.read('main', 10, 100, 1000), []);
  });

  test('read stops before a gap, and load reports it', async () => {
    const medium = await freshMedium();
    let store = await opened(medium);
    await store.commit(one('main', ...records(0, 2)));
    await store.commit(one('main', ...records(6, 8)));
    assert.deepEqual(await texts(store, 'main'), ['value 0', 'value 1', 'value 2']);
    store = await restarted(store, medium);
    const { damage } = await store.load('main');
    assert.deepEqual(
      damage.map(({ instance, through, hidesVote }) => ({ instance, through, hidesVote })),
      [{ instance: 3, through: 5, hidesVote: false }],
    );
    await store.commit(one('main', ...records(3, 5)));
    store = await restarted(store, medium);
    assert.deepEqual((await store.load('main')).damage, []);
    assert.equal((await texts(store, 'main')).length, 9);
  });

  test('trim and commits can run at the same time', async () => {
    const medium = await freshMedium();
    let store = await opened(medium);
    await store.commit(one('main', ...records(0, 50)));
    const trims: Promise<void>[] = [];
    for (let instance = 51; instance <= 150; instance++) {
      if (instance % 10 === 0) trims.push(store.trim('main', instance - 20));
      await store.commit(one('main', record(instance, `value ${instance}`)));
    }
    await Promise.all(trims);
    store = await restarted(store, medium);
    const loaded = await store.load('main');
    assert.deepEqual([loaded.firstKept, loaded.last?.instance, loaded.damage], [130, 150, []]);
  });

  test('written buffers may be reused, and read ones belong to the reader', async () => {
    const medium = await freshMedium();
    const store = await opened(medium);
    // A slice of a Buffer is no copy.
    const bytes = Buffer.from('untouched');
    await store.commit(one('main', record(0, '', { value: { id: 'a~1/0', bytes } })));
    bytes.fill(0);
    const [first] = await store.read('main', 0, 1, 1000);
    first?.value.bytes.fill(1);
    (await store.load('main')).last?.value.bytes.fill(2);
    assert.deepEqual(await texts(store, 'main'), ['untouched']);
    const next = await restarted(store, medium);
    assert.deepEqual(await texts(next, 'main'), ['untouched']);
  });

  test('a value of the largest size can be stored', async () => {
    const medium = await freshMedium();
    let store = await opened(medium);
    const bytes = new Uint8Array(10 * 1024 * 1024);
    for (let i = 0; i < bytes.length; i += 4093) bytes[i] = i & 0xff;
    await store.commit(one('main', { ...record(0, ''), value: { id: 'big', bytes } }));
    await store.commit(one('main', record(1, 'small')));
    store = await restarted(store, medium);
    const [big, small] = await store.read('main', 0, 2, Number.MAX_SAFE_INTEGER);
    assert.equal(Buffer.compare(big?.value.bytes ?? new Uint8Array(), bytes), 0);
    assert.equal(textOf(small?.value.bytes ?? new Uint8Array()), 'small');
    assert.equal((await store.read('main', 0, 2, 1024)).length, 1);
  });

  test('close may be called twice, and waits for the running commit', async () => {
    const medium = await freshMedium();
    const store = await opened(medium);
    const commit = store.commit(one('main', record(0, 'in flight')));
    await store.close();
    await commit;
    await store.close();
    await assert.rejects(store.commit(one('main', record(1, 'too late'))));
    const next = await opened(medium);
    assert.deepEqual(await texts(next, 'main'), ['in flight']);
  });

  test('a second open fences the first one, whose commits and trims write nothing', async () => {
    const medium = await freshMedium();
    const old = await opened(medium);
    await old.commit(one('main', record(0, 'mine')));
    const young = await opened(medium);
    await assert.rejects(old.holds(), StoreFenced, 'it finds out even if it writes nothing');
    await assert.rejects(old.commit(one('main', record(1, 'stale'))), StoreFenced);
    await young.load('main');
    await young.commit(one('main', record(1, 'fresh')));
    await assert.rejects(old.commit(one('main', record(1, 'stale'))));
    await assert.rejects(old.holds(), StoreFenced, 'it still says so after a commit has failed');
    assert.deepEqual(await texts(young, 'main'), ['mine', 'fresh']);
    assert.deepEqual((await young.load('main')).damage, []);
  });

  // The engine reopens after every failure, even one that has nothing to do with the fence, such as a server
  // that was restarted: found in the simulator, where an older process took the store back from the newer one.
  test('a fenced process cannot reopen the store', async () => {
    const medium = await freshMedium();
    const old = await opened(medium);
    const young = await opened(medium);
    await assert.rejects(old.open(), StoreFenced);
    await young.commit(one('main', record(0, 'still mine')));
    await young.open();
    await young.load('main');
    await young.commit(one('main', record(1, 'and again')));
    await assert.rejects(old.open(), StoreFenced);
    assert.deepEqual(await texts(young, 'main'), ['still mine', 'and again']);
  });

  beginSuite(named(test, 'the beginning of the log'), world);
  blockSuite(named(test, 'blocks of checkpoints'), world);
}
