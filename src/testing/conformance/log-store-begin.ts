// The part of the suite for log stores about where a log begins.
import assert from 'node:assert/strict';
import type { BeginWrite, ExtendWrite, StoredGroup } from '../../engine/log-store.js';
import { logOfTen, one, record, records, type StoreWorld, textsOf } from './log-store-world.js';
import type { RegisterTest } from './register.js';

const begin = (instance: number): BeginWrite => ({ type: 'begin', instance });
const extend = (instance: number, before: number): ExtendWrite => ({ type: 'extend', instance, before });
const extentOf = ({ firstKept, last, damage }: StoredGroup) => [firstKept, last?.instance ?? null, damage];

export function beginSuite(test: RegisterTest, world: StoreWorld): void {
  test('in an empty group, and in one commit with the records after it', async () => {
    const medium = await world.medium();
    const store = await world.opened(medium);
    const variable = { type: 'variable', name: 'checkpoint', json: '{"version":699}' } as const;
    await store.commit([
      { group: 'empty', writes: [begin(700)] },
      { group: 'main', writes: [variable, begin(700), record(700, 'value 700')] },
    ]);
    const next = await world.restarted(store, medium);
    assert.deepEqual(extentOf(await next.load('empty')), [700, null, []]);
    const loaded = await next.load('main');
    assert.deepEqual(extentOf(loaded), [700, 700, []]);
    assert.deepEqual(loaded.variables, new Map([['checkpoint', '{"version":699}']]));
  });

  test('a trim moves it, and stores its variable', async () => {
    const medium = await logOfTen(world);
    const store = await world.opened(medium);
    await store.trim('main', 4, { type: 'variable', name: 'forgotten', json: '{"before":4}' });
    const next = await world.restarted(store, medium);
    const loaded = await next.load('main');
    assert.deepEqual(extentOf(loaded), [4, 9, []]);
    assert.equal(loaded.variables.get('forgotten'), '{"before":4}');
  });

  test('if a trim and a commit write the same variable concurrently, the later call wins', async () => {
    const medium = await logOfTen(world);
    const store = await world.opened(medium);
    const variable = (name: string, by: string) => ({ type: 'variable', name, json: `"${by}"` }) as const;
    await Promise.all([
      store.commit(one('main', variable('a', 'commit'))),
      store.trim('main', 2, variable('a', 'trim')),
    ]);
    await Promise.all([
      store.trim('main', 4, variable('b', 'trim')),
      store.commit(one('main', variable('b', 'commit'))),
    ]);
    const next = await world.restarted(store, medium);
    const { variables } = await next.load('main');
    assert.deepEqual([variables.get('a'), variables.get('b')], ['"trim"', '"commit"']);
  });

  test('a gap after it is reported', async () => {
    const medium = await world.medium();
    const store = await world.opened(medium);
    await store.commit(one('main', begin(100), record(103, 'early')));
    const next = await world.restarted(store, medium);
    const { firstKept, damage } = await next.load('main');
    assert.deepEqual([firstKept, damage.map(({ instance, through }) => [instance, through])], [100, [[100, 102]]]);
  });

  test('it moves back with the records before it, which replace older ones', async () => {
    const medium = await world.medium();
    const store = await world.opened(medium);
    await store.commit(one('main', ...records(0, 5), record(6, 'a vote that lost')));
    await store.commit(one('main', begin(10)));
    await store.commit(one('main', extend(7, 10), ...records(7, 9)));
    await store.commit(one('main', record(10, 'value 10'), extend(5, 7), ...records(5, 6)));
    const next = await world.restarted(store, medium);
    assert.deepEqual(extentOf(await next.load('main')), [5, 10, []]);
    assert.deepEqual(await textsOf(next, 'main', 5, 3), ['value 5', 'value 6', 'value 7']);
    assert.deepEqual(await textsOf(next, 'main', 4), []);
  });

  test('it does not move back over a gap', async () => {
    const medium = await logOfTen(world);
    const store = await world.opened(medium);
    await store.commit(one('main', begin(8), extend(2, 5), ...records(2, 4)));
    assert.deepEqual(extentOf(await store.load('main')), [8, 9, []]);
    await store.commit(one('main', extend(6, 8), ...records(6, 7), begin(9)));
    assert.deepEqual(extentOf(await store.load('main')), [9, 9, []]);
  });

  test('detached records can be read until they are trimmed, and join the log without being written again', async () => {
    const medium = await world.medium();
    const store = await world.opened(medium);
    await store.commit(one('main', ...records(0, 3), record(4, 'a vote that lost')));
    await store.commit(
      one('main', ...records(4, 4), record(5, 'a vote that lost'), { ...begin(8), detachesBefore: 5 }),
    );
    await store.trim('main', 2);
    const next = await world.restarted(store, medium);
    const loaded = await next.load('main');
    assert.deepEqual(extentOf(loaded), [8, null, []]);
    if (loaded.detached === undefined) {
      // Detaching is optional. A store that doesn't do it must have deleted the records.
      for (const from of [2, 4, 5]) assert.deepEqual(await textsOf(next, 'main', from), []);
      return;
    }
    assert.deepEqual(loaded.detached, [{ first: 2, end: 5 }]);
    assert.deepEqual(await textsOf(next, 'main', 2), ['value 2', 'value 3', 'value 4']);
    for (const from of [1, 5]) assert.deepEqual(await textsOf(next, 'main', from), []);
    await next.commit(one('main', record(8, 'value 8'), extend(5, 8), ...records(5, 7)));
    await next.commit(one('main', extend(2, 5)));
    const joined = await next.load('main');
    assert.deepEqual([extentOf(joined), joined.detached ?? []], [[2, 8, []], []]);
    assert.deepEqual(await textsOf(next, 'main', 3, 3), ['value 3', 'value 4', 'value 5']);
  });

  test('a load from the end of a checkpoint finds the same, and all records can be read', async () => {
    const medium = await logOfTen(world);
    const store = await world.opened(medium);
    assert.deepEqual(await store.variables('main'), new Map([['checkpoint', '{"version":4}']]));
    assert.deepEqual(await store.variables('nobody'), new Map());
    const whole = await store.load('main');
    for (const from of [0, 5, 9, 10, 1000]) {
      assert.deepEqual(await store.load('main', from), whole);
      assert.equal((await textsOf(store, 'main')).length, 10);
      assert.deepEqual(await textsOf(store, 'main', 2, 3), ['value 2', 'value 3', 'value 4']);
    }
    assert.deepEqual(extentOf(await store.load('nobody', 7)), [0, null, []]);
  });
}
