// Clients send more than a node can queue.
// only in test:all
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { ProcessCluster } from './cluster.js';
import { SocketFollower } from './followers.js';
import { keeper } from './keeper.js';
import { type Call, Load, post } from './load.js';
import { type NodeProcess, optimizeProcesses } from './node-process.js';
import { verify } from './verify.js';

optimizeProcesses();
const keep = keeper(after);
const MIB = 1024 * 1024;
/** Bytes of proposals that a node lets wait. */
const WAITING_BYTES_MAX = 128 * MIB;
/** Time limit of a proposal. It must be longer than a busy machine takes to receive that many bytes. */
const WAITING_MS = 10_000;

async function metric({ url }: NodeProcess, name: string): Promise<number> {
  const text = await (await fetch(`${url}/metrics`)).text();
  const line = text.split('\n').find((each) => each.startsWith(name));
  if (line === undefined) throw new Error(`no metric ${name}`);
  return Number(line.split(' ').at(-1));
}

test('an overloaded node refuses proposals with Retry-After, keeps its memory bounded and recovers immediately', async () => {
  const cluster = keep(await ProcessCluster.start({ env: { PAXMESH_LEASE_MS: '2000' } }));
  const follower = keep(new SocketFollower({ url: cluster.urls[0] ?? '', everything: true }));
  const node = await cluster.master();
  const others = cluster.others(node);
  // While both other nodes are paused nothing can be committed, so every proposal waits or is refused.
  for (const other of others) await other.freeze();
  const calls: Call[] = [];
  const pad = 'x'.repeat(MIB);
  let next = 0;
  let refused = 0;
  let residentMax = 0;
  const client = async (): Promise<void> => {
    while (next < (3 * WAITING_BYTES_MAX) / MIB) {
      const n = next++;
      const value = JSON.stringify({ from: 'flood', n, pad });
      const answer = await fetch(`${node.url}/v1/groups/main/proposals?timeoutMs=${WAITING_MS}`, {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body: value,
      });
      const { code, outcome } = (await answer.json()) as { code: string; outcome: 'none' | 'unknown' };
      assert.ok(answer.status === 503 || answer.status === 504, `${answer.status} ${code}`);
      if (code === 'overloaded') {
        refused++;
        assert.ok(Number(answer.headers.get('retry-after')) >= 1);
        assert.equal(outcome, 'none');
      }
      calls.push({ value, outcome: { type: outcome, code: `${answer.status} ${code}`, by: node.url } });
      if (n % 50 === 0) residentMax = Math.max(residentMax, await metric(node, 'process_resident_memory_bytes'));
    }
  };
  await Promise.all(Array.from({ length: 160 }, client));
  assert.ok(refused > 0, 'some proposals are refused');
  assert.ok(residentMax < 5 * WAITING_BYTES_MAX, `${Math.round(residentMax / MIB)} MiB of memory`);
  for (const other of others) other.thaw();
  await cluster.untilReady();
  assert.equal((await post(node.url, '"after the overload"', null)).type, 'acknowledged');
  const load = keep(new Load({ urls: cluster.urls }));
  for (const { url } of cluster.nodes) await load.progress(20, url);
  await load.stop();
  await verify(cluster, [load, { calls }], [follower]);
});
