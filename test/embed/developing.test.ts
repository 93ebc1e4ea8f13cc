// An app on a single server is restarted with edited machines, as under `tsx watch`.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { defineMachine, type PaxmeshOptions } from '../../src/index.js';
import { scratchDirectory } from '../scratch.js';
import { host } from './hosts.js';

const counter = (step: number) =>
  defineMachine({
    name: 'counter',
    initial: () => ({ count: 0 }),
    apply: (state) => (state.count += step),
    query: ({ count }) => count,
  });

const renamed = defineMachine({
  name: 'counter',
  version: 2,
  upgrade: { from: counter(10), migrate: ({ count }) => ({ total: count }) },
  initial: () => ({ total: 0 }),
  apply: (state) => (state.total += 100),
  query: ({ total }) => ({ total }),
});

/** Starts the app, and returns the answers to its first read and its first command. */
async function run(folder: string, options: PaxmeshOptions): Promise<unknown[]> {
  const app = await host({ store: `embedded:${folder}`, ...options });
  await app.ready();
  await app.paxmesh.whenReady();
  const machine = app.paxmesh.machine('counter');
  const answers = [await machine.read(), (await machine.propose(null)).result];
  await app.close();
  return answers;
}

test('an edited rule and a new version apply from the first request, and the data stays', async () => {
  const folder = scratchDirectory();
  assert.deepEqual(await run(folder, { machines: [counter(1)] }), [0, 1]);
  assert.deepEqual(await run(folder, { machines: [counter(10)] }), [1, 11]);
  assert.deepEqual(await run(folder, { machines: [renamed] }), [{ total: 11 }, 111]);
});

test('with versionPauseMs, a single server can still roll a new version back', async () => {
  const folder = scratchDirectory();
  await run(folder, { machines: [counter(10)] });
  assert.deepEqual(await run(folder, { machines: [renamed], versionPauseMs: 600_000 }), [10, 20]);
  assert.deepEqual(await run(folder, { machines: [counter(10)] }), [20, 30]);
});
