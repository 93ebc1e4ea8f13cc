// Peers are other versions of this program, or programs with a fault. Their messages must not harm this node.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Cluster } from '../sim/cluster.js';

const ANSWERS = {
  'answers with null': () => null,
  'answers with empty reports': () => [{}],
  'answers with a text': () => 'ok',
  throws: () => assert.fail(),
  'never answers': () => new Promise(() => {}),
};

for (const [what, answer] of Object.entries(ANSWERS)) {
  test(`a node that ${what} counts as unreachable, and the others are shown`, async () => {
    const cluster = await Cluster.start();
    cluster.node('b').calls.serve('status', answer);
    const nodes = await cluster.result(cluster.node('a').cluster.nodes());
    const reachable = nodes.map(({ id, reachable }) => `${id} ${reachable}`);
    assert.deepEqual(reachable, ['a true', 'b false', 'c true']);
  });
}
