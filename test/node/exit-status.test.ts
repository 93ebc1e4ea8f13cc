// only in test:all
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { NodeProcess } from '../cluster/node-process.js';
import { freePort } from '../free-port.js';
import { scratchDirectory } from '../scratch.js';

/** `paxmesh/core` of the bundle that the node runs. */
const CORE = join(import.meta.dirname, '..', '..', 'lib', 'core', 'index.js');
/** Without a snapshot, the machine applies the whole log at each start. */
const machine = (apply: string): string => `import { InvariantBroken } from '${CORE}';
export const broken = { name: 'broken', apply: () => ${apply} };`;

test('a node that finds a broken invariant while it starts ends with 70, so that it is not started again', async () => {
  const directory = scratchDirectory();
  const machines = join(directory, 'machines.mjs');
  writeFileSync(machines, machine('({ result: null })'));
  const port = await freePort();
  const node = new NodeProcess('a', port, directory, {
    PAXMESH_MEMBERS: `a=http://127.0.0.1:${port}`,
    PAXMESH_STORE: `embedded:${join(directory, 'a')}`,
    PAXMESH_MACHINES: machines,
  });
  try {
    node.start();
    await node.untilReady();
    const headers = { 'paxmesh-machine': 'broken' };
    assert.equal(
      (await fetch(`${node.url}/v1/groups/main/proposals`, { method: 'POST', headers, body: '1' })).status,
      201,
    );
    assert.deepEqual(await node.stop(), { status: 0, signal: null });
    writeFileSync(machines, machine("{ throw new InvariantBroken('in-order', 'not what was promised'); }"));
    node.start();
    assert.deepEqual(await node.untilExit(), { status: 70, signal: null });
    assert.match(node.stderr, /^paxmesh: stopped because an invariant is broken: [^\n]+\n$/);
  } finally {
    await node.kill();
  }
});
