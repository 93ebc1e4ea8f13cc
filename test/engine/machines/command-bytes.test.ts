import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { StateMachine } from '../../../src/state/state-machine.js';
import { VirtualCluster } from '../../virtual-cluster/cluster.js';

test('a machine that overwrites the bytes of its command changes nothing in the log', async () => {
  const applied: string[] = [];
  const careless = (node: string): StateMachine => ({
    name: 'careless',
    apply({ bytes }) {
      applied.push(`${node} ${bytes}`);
      bytes.fill(0);
      return { result: null };
    },
  });
  const cluster = await VirtualCluster.start({ machines: (node) => [careless(node)] });
  const { master } = cluster;
  const [, late = ''] = cluster.others;
  cluster.kill(late);
  const command = { machine: 'careless', encoding: 'utf8', bytes: Buffer.from('original') } as const;
  await cluster.result(cluster.group(master).proposals.submit(command));
  await cluster.startNode(late);
  await cluster.until('all nodes have applied it', () => applied.length === 3);
  assert.deepEqual(applied.sort(), ['a original', 'b original', 'c original']);
});
