import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { PeerMessage } from '../../src/engine/messages.js';
import { until } from '../until.js';
import { MeshNode } from './mesh-world.js';

test('a vote overtakes the pieces of a tunnel, which all arrive in order', async () => {
  const [a, b] = [await MeshNode.start('a'), await MeshNode.start('b')];
  try {
    for (const node of [a, b]) node.listen().transport.setPeers([a.address, b.address]);
    await until('a link', () => a.transport.isConnected('b') && b.transport.isConnected('a'));
    const send = (message: PeerMessage): void => {
      a.transport.send('b', 'main', message);
      a.transport.flush();
    };
    const numbers = Array.from({ length: 200 }, (_, number) => number);
    const bytes = Buffer.alloc(100_000);
    for (const number of numbers)
      send({ type: 'tunnel', id: 1, isReply: false, number, read: 0, bytes, isLast: false });
    send({ type: 'ask', open: 7 });
    await until('all have arrived', () => b.heard.got.length > numbers.length);
    const heard = b.heard.got.map(({ message }) => (message.type === 'tunnel' ? message.number : message.type));
    assert(heard.indexOf('ask') < 10, 'the vote has overtaken most pieces');
    assert.deepEqual(
      heard.filter((each) => each !== 'ask'),
      numbers,
    );
  } finally {
    await Promise.all([a.stop(), b.stop()]);
  }
});
