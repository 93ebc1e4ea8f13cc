// The parts of a conversion from the unnumbered format that no answer of a node shows.
// only in test:all
import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { type TestContext, test } from 'node:test';
import { gunzipSync } from 'node:zlib';
import { nextSteps } from '../../src/cli/conversion-report.js';
import { type LogStore, WHOLE_STORE } from '../../src/engine/log-store.js';
import { damageOf } from '../../src/engine/offline/check-store.js';
import { FEATURES } from '../../src/features/index.js';
import type { Stream } from '../../src/features/streams/streams.js';
import { FoundFormats } from '../../src/migrations/formats.js';
import { mustNotBeHalfConverted } from '../../src/migrations/half-converted.js';
import { convertInto, planConversion } from '../../src/migrations/stores.js';
import { RemovedFeatures } from '../../src/migrations/unnumbered/removed-features.js';
import { conversionApp } from '../../src/node/conversion-app.js';
import { readableBackup } from '../../src/node/readable-backup.js';
import { PROPOSALS } from '../../src/state/format/batch.js';
import { readLines } from '../../src/state/format/json-lines.js';
import { readSections } from '../../src/state/format/sections.js';
import { checkBackup } from '../../src/state/snapshot/backup-format.js';
import { TABLES, TableState } from '../../src/state/table-state.js';
import { createStore } from '../../src/store/open-store.js';
import { scratchDirectory } from '../scratch.js';
import { SAMPLES } from './builds.js';
import { machinesOf, unpackFiles } from './samples.js';

const app = await conversionApp({
  machines: machinesOf('unnumbered'),
  allowChangedReplay: ['alarms'],
  stateBytesMax: null,
});

/** Returns the tables of `main` in a sample's backup. */
async function tablesOf(sample: string): Promise<TableState> {
  const bytes = gunzipSync(await readFile(join(SAMPLES, sample, 'files', 'backup.gz')));
  const { source } = await readableBackup(
    () => Readable.from([bytes]),
    async () => app,
  );
  const state = new TableState(FEATURES);
  await checkBackup(source(), undefined, async (group) => {
    for await (const { name, chunks } of readSections(group.chunks))
      if (group.name === 'main' && name === TABLES) (await state.restore(chunks))(0);
  });
  return state;
}

test('a converted stream tells the archive what the same writes tell it in protocol 1', async () => {
  const [converted, native] = [await tablesOf('unnumbered'), await tablesOf('protocol-1')];
  for (const name of ['long', 'deleted', 'recreated', 'truncated', 'expiring']) {
    const [actual, expected] = [converted, native].map((state) => {
      const { bytes, mark, cutAt, created } = state.query(`late/${name}`, { machine: 'stream', timeMs: 0 }) as Stream;
      return { name, bytes, mark, cutAfter: cutAt && cutAt - created };
    });
    assert.deepEqual(actual, expected);
  }
});

const options = { self: 'a', members: [], atMs: 0, newGid: () => 'new', app, isUnnumbered: true };

async function sourcesOf(t: TestContext, ...nodes: string[]) {
  const directory = scratchDirectory();
  const sources = [];
  for (const node of nodes) {
    const store = await createStore(await unpackFiles(`unnumbered/files/${node}`, join(directory, node)), { node });
    t.after(() => store.close());
    sources.push({ store, identity: (await store.inspect()).identity });
  }
  return sources;
}

test('a refusal that a key remembers has the details of its machine under their new name', async () => {
  const bytes = gunzipSync(await readFile(join(SAMPLES, 'unnumbered', 'files', 'backup.gz')));
  const { source } = await readableBackup(
    () => Readable.from([bytes]),
    async () => app,
  );
  const details: unknown[] = [];
  await checkBackup(source(), undefined, async (group) => {
    for await (const { name, chunks } of readSections(group.chunks)) {
      if (name !== PROPOSALS) continue;
      for await (const { outcome = '{}' } of readLines<{ outcome?: string }>(chunks))
        if (JSON.parse(outcome).reason === 'early-refused is refused') details.push(JSON.parse(outcome).details);
    }
  });
  assert.deepEqual(details, [{ details: { name: 'early-refused' } }]);
});

test('the next steps name the members and the placements that the new cluster lacks', () => {
  const member = (id: string, role = 'voter') => ({ id, url: `http://${id}`, role });
  const voters = ['a', 'b', 'c'].map((id) => member(id));
  const groups = [
    { recovery: { group: 'main', before: { members: [...voters, member('d', 'observer')] } }, namedVoters: [] },
    { recovery: { group: 'kept.3.0' }, namedVoters: ['b', 'c'] },
    { recovery: { group: 'moved.4.0' }, namedVoters: ['c', 'd'] },
  ];
  assert.deepEqual(
    nextSteps({ node: 'a', store: '', stores: new Map() }, groups as never, { members: voters } as never),
    [
      'start a with the new store, then b and c with empty stores',
      'the cluster serves requests once a majority of its voters has joined',
      'add the observer d at http://d again, with an empty store',
      'move moved back to its servers: paxmesh groups set moved --members c,d',
      'keep the old stores until you have checked your data',
    ],
  );
});

test('a conversion needs the stores of a majority, even if one store has the longest log', async (t) => {
  await assert.rejects(planConversion(await sourcesOf(t, 'b'), options), /might only be in the stores of a and c/);
});

test('a timer that had fired before the conversion is not set again', async (t) => {
  const [main] = await planConversion(await sourcesOf(t, 'a', 'b'), options);
  assert.equal(main?.converted.machines.find(({ name }) => name === 'alarms')?.timers, 2);
});

test('a conversion that fails at any write leaves a store that is refused, and finishes when it runs again', async (t) => {
  const groups = await planConversion(await sourcesOf(t, 'a', 'b'), options);

  /** Returns what the store has after a run that fails at this write and a complete one, or null if the first has ended. */
  async function afterFailureAt(write: number): Promise<unknown[] | null> {
    const store = await createStore('memory:', { node: 'a' });
    await store.open();
    let left = write;
    const failing = new Proxy(store, {
      get: (_, name: 'commit') => {
        if (['commit', 'putBlock'].includes(name) && left-- === 0) throw new Error('interrupted');
        return store[name].bind(store);
      },
    });
    const run = (target: LogStore) => convertInto(target, 'id', groups, options, async () => {});
    const failure = await run(failing).then(() => null, String);
    if (failure === null && write !== Infinity) return null;
    if (failure !== null) {
      assert.match(failure, /interrupted/);
      await assert.rejects(mustNotBeHalfConverted(store), /only in part/);
      await assert.rejects(
        convertInto(store, 'id', groups.slice(0, 1), options, async () => {}),
        /another conversion/,
      );
      await run(store);
    }
    await mustNotBeHalfConverted(store);
    const contents = [];
    for (const group of [WHOLE_STORE, ...(await store.groups())]) {
      assert.deepEqual(await damageOf(store, group, new TableState(FEATURES)), []);
      contents.push([group, await store.load(group)]);
    }
    await store.close();
    return contents;
  }

  const whole = await afterFailureAt(Infinity);
  let write = 1;
  for (let found = await afterFailureAt(write); found !== null; found = await afterFailureAt(++write))
    assert.deepEqual(found, whole, `after a failure at write ${write}`);
  assert.ok(write > groups.length);
});

test("an old command isn't taken for a timer's if its length happens to fit", () => {
  // Protocol 1 reads the version as the length of a timer's name, and the brace as the length of the rest.
  const json = Buffer.from(`{"note":"${'x'.repeat(113)}"}`);
  const names = [2, 1, ...Buffer.from('a'), 5, ...Buffer.from('notes')];
  const value = Buffer.from([1, 0, 0, 0, ...names, 1, 0x80, 0x10, 0, 0, 1, 1, json.length, ...json]);
  const formats = new FoundFormats(FEATURES);
  formats.addValue('main', 7, value);
  assert.equal(formats.unnumbered, 'instance 7 of group main');
});

test('a consumer of a machine prevents the conversion until it has handled every command', () => {
  const removed = new RemovedFeatures();
  assert.ok(removed.takes('consumer', '', ['history', [0, 5, 4, 4, 6, 'log,orders']]));
  assert.ok(!removed.takes('consumer', '', ['audit', [6, 'log']]));
  removed.commandChosen('notes', 6);
  assert.deepEqual(removed.unfinished, []);
  removed.commandChosen('orders', 7);
  assert.match(removed.unfinished.join(), /^consumer history might not have handled all commands of log and orders/);
  assert.ok(removed.takes('consumer', '', ['history', [0, 8]]));
  assert.deepEqual(removed.unfinished, []);
});

test("the rows of another package's feature prevent the conversion until they're removed", () => {
  const removed = new RemovedFeatures();
  assert.ok(removed.takes('poll', '', ['lunch', [0, 'pizza']]));
  assert.match(removed.unfinished.join(), /the table poll of another package has rows/);
  removed.takes('poll', '', ['lunch', 0]);
  assert.deepEqual(removed.unfinished, []);
});
