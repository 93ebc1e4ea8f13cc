// The processes of a pool are replaced, and hand their nodes over.
// only in test:all
// needs: redis-server
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import type { Load } from './load.js';
import { eventually, type NodeProcess, pause } from './node-process.js';
import { loadOn, poolOf, type TestPool, urlsOf } from './pool.js';
import { verify } from './verify.js';

/** With HALTS, it can't apply a command. With WAITS_FOR, it can't read its checkpoint until that file exists. */
const MACHINE = `
import { existsSync } from 'node:fs';
import { Halt } from 'paxmesh';
export const odd = () => ({
  name: 'odd',
  apply() {
    if (process.env.HALTS) throw new Halt('this version is too old');
    return { result: null };
  },
  snapshot: () => [Buffer.from('x')],
  async restore(parts) {
    for await (const _ of parts);
    while (!existsSync(process.env.WAITS_FOR ?? '.')) await new Promise((resolve) => setTimeout(resolve, 50));
    return () => {};
  },
});`;

function withMachine({ directory }: TestPool): Record<string, string> {
  writeFileSync(join(directory, 'odd.mjs'), MACHINE);
  return { PAXMESH_MACHINES: join(directory, 'odd.mjs'), PAXMESH_TIMEOUT_MS: '20000' };
}

const command = ({ url }: NodeProcess) =>
  fetch(`${url}/v1/groups/main/proposals`, { method: 'POST', headers: { 'paxmesh-machine': 'odd' }, body: 'x' });
const failuresOf = (load: Load) => load.calls.filter(({ outcome }) => outcome.type !== 'acknowledged');

for (const nodes of [3, 1]) {
  test(`no write fails while the processes of ${nodes} nodes are replaced, one by one and together`, async (t) => {
    const pool = await poolOf(t, nodes);
    const patient = { PAXMESH_TIMEOUT_MS: '20000' };
    const urls = urlsOf(await pool.start(nodes, patient));
    const load = loadOn(t, urls);
    const replace = async (old: readonly NodeProcess[]): Promise<void> => {
      const staying = urls.filter((url) => !urlsOf(old).includes(url));
      urls.splice(0, urls.length, ...staying, ...urlsOf(await pool.start(old.length, patient)));
      await load.progress(10);
      for (const { status } of await Promise.all(old.map((each) => each.stop()))) assert.equal(status, 0);
    };
    for (const old of pool.nodes) await replace([old]);
    await replace(pool.nodes);
    await load.progress(10);
    await load.finish();
    assert.deepEqual(failuresOf(load), []);
    await verify(pool, [load]);
  });
}

test('a process that stops keeps its node while another one takes long to read its state', async (t) => {
  const pool = await poolOf(t, 3);
  const settings = withMachine(pool);
  const [first = assert.fail(), second = assert.fail(), third = assert.fail()] = await pool.start(3, settings);
  await pool.untilReady();
  assert.equal((await command(first)).status, 201);
  assert.ok((await fetch(`${first.url}/v1/groups/main/checkpoints`, { method: 'POST' })).ok);
  const WAITS_FOR = join(pool.directory, 'read');
  const [slow = assert.fail()] = await pool.start(1, { ...settings, WAITS_FOR });
  const load = loadOn(t, [third.url, slow.url]);
  await first.stop();
  await eventually('the slow process has a node', () => slow.log.includes('node-claimed'));
  const stopped = second.stop();
  // Longer than it would wait for a node that is missing for another reason.
  await pause(17_000);
  await load.progress(10);
  writeFileSync(WAITS_FOR, '');
  await stopped;
  await load.progress(10);
  await load.finish();
  assert.deepEqual(failuresOf(load), []);
});

test('a halted node goes to a process that is waiting', async (t) => {
  const pool = await poolOf(t, 3);
  const settings = withMachine(pool);
  const [[halting = assert.fail()], [other = assert.fail()]] = await Promise.all([
    pool.start(1, { ...settings, HALTS: 'yes' }),
    pool.start(2, settings),
  ]);
  const [spare = assert.fail()] = await pool.start(1, settings);
  assert.equal((await command(other)).status, 201);
  await eventually('the node has changed hands', () => spare.log.includes('node-claimed'));
  await pool.untilReady();
  assert.equal((await command(halting)).status, 201);
});
