import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { syncBuiltinESMExports } from 'node:module';
import { connect } from 'node:net';
import { afterEach, beforeEach, describe, type TestContext, test } from 'node:test';
import timers from 'node:timers';
import type { PeerMessage } from '../../src/engine/messages.js';
import { ask } from '../../src/testing/conformance/transport.js';
import { until } from '../until.js';
import { FRAME_BYTES_MAX, keyOf, MeshNode, type RawOptions, RawPeer } from './mesh-world.js';
import { withLaterType } from './messages.js';

const SECRET = 'the secret of this cluster';
const NOISE = Buffer.from('GET / HTTP/1.1 is not a frame of ours');

describe('the mesh and misbehaving peers', () => {
  let node: MeshNode;
  const others: { stop(): Promise<void> }[] = [];
  const raws: RawPeer[] = [];

  beforeEach(async () => {
    node = (await MeshNode.start('m', { secrets: [keyOf(SECRET)], gid: () => 'gid-1' })).listen();
  });

  afterEach(async () => {
    for (const raw of raws.splice(0)) raw.socket.terminate();
    await Promise.all([node, ...others.splice(0)].map((each) => each.stop()));
    assert.deepEqual(node.fatal, []);
  });

  function raw(options: RawOptions = {}): RawPeer {
    const peer = new RawPeer(node.port, options);
    raws.push(peer);
    return peer;
  }

  function goodPeer(id = 'p'): Promise<RawPeer> {
    return raw().shake({ id, secret: SECRET }, 'm');
  }

  /** A peer in good standing must not notice anything. */
  async function unharmed(good: RawPeer): Promise<void> {
    const before = node.heard.got.length;
    good.post(good.frame([{ group: 'main', message: ask(1) }]));
    await until('the good peer is heard', () => node.heard.got.length === before + 1);
    assert.equal(good.closed, null);
  }

  function unmoved(): void {
    assert.deepEqual(node.heard.got, []);
    assert.deepEqual(
      node.heard.events.filter((event) => !event.endsWith(' p')),
      [],
    );
  }

  test('a peer without the secret, with a wrong one or of another cluster is closed with 4401 before it can send a frame', async () => {
    const cases = [
      [{ id: 'x', secret: null }, /secrets differ/],
      [{ id: 'x', secret: 'guessed' }, /secrets differ/],
      [{ id: 'x', secret: SECRET, gid: () => 'gid-2' }, /group main belongs to another cluster/],
      [{ id: 'm', secret: SECRET }, /both nodes have the id/],
      [{ id: '../x', secret: SECRET }, /not a node id/],
    ] as const;
    for (const [self, reason] of cases) {
      const peer = raw();
      await assert.rejects(peer.shake(self, 'm'), reason);
      assert.equal((await peer.closing()).code, 4401);
    }
    unmoved();
  });

  test('an invalid handshake is closed with 4401', async () => {
    for (const [bytes, binary] of [
      [NOISE, true],
      [Buffer.alloc(0), true],
      [Buffer.from('hello'), false],
    ] as const) {
      const peer = await raw().open();
      peer.socket.send(bytes, { binary });
      assert.equal((await peer.closing()).code, 4401);
    }
    const mute = await raw().open();
    const { code, reason } = await mute.closing();
    assert.equal(code, 4401);
    assert.match(reason, /timed out/);
    unmoved();
  });

  test('a refused connection is logged without the secret', async () => {
    const peer = await raw().open();
    peer.socket.send(NOISE);
    await peer.closing();
    assert.equal(node.events.filter(({ name }) => name === 'mesh-refused').length, 1);
    assert.equal(JSON.stringify(node.events).includes(SECRET), false);
  });

  test('a damaged, forged or replayed frame is closed with 4400, and other links stay', async () => {
    const good = await goodPeer();
    const spoilers: readonly ((peer: RawPeer) => void)[] = [
      (peer) => peer.post(NOISE),
      (peer) => peer.post(Buffer.alloc(0)),
      (peer) => peer.socket.send('text'),
      (peer) => {
        const frame = peer.frame([{ group: 'main', message: ask(5) }]);
        frame[15] = (frame[15] ?? 0) ^ 1;
        peer.post(frame);
      },
      (peer) => {
        // The frame of another link, whole and authentic there.
        peer.post(good.frame([{ group: 'main', message: ask(5) }]));
      },
    ];
    for (const [i, spoil] of spoilers.entries()) {
      const peer = await goodPeer(`x${i}`);
      spoil(peer);
      assert.equal((await peer.closing()).code, 4400);
    }
    const replayer = await goodPeer('y');
    const frame = replayer.frame([{ group: 'main', message: ask(9) }]);
    replayer.post(frame);
    replayer.post(frame);
    assert.equal((await replayer.closing()).code, 4400);
    assert.deepEqual(
      node.heard.got.map(({ from }) => from),
      ['y'],
    );
    assert.equal(good.closed, null);
    assert.ok(node.transport.isConnected('p'));
  });

  test('a prepare or an accept in the name of another node is closed with 4400, and its frame is not delivered', async () => {
    const ballot = { round: 3, node: 'victim' };
    const forged: readonly PeerMessage[] = [
      { type: 'prepare', instance: 1, ballot },
      { type: 'accept', instance: 1, ballot, value: { id: 'v', bytes: new Uint8Array(1) }, checksum: 0 },
    ];
    for (const [i, message] of forged.entries()) {
      const peer = await goodPeer(`x${i}`);
      peer.post(
        peer.frame([
          { group: 'main', message: ask(1) },
          { group: 'main', message },
        ]),
      );
      const { code, reason } = await peer.closing();
      assert.equal(code, 4400);
      assert.match(reason, /ballot of another node/);
    }
    assert.deepEqual(node.heard.got, []);
  });

  test('a link stays up when a peer of a later version sends a type that this node does not know', async () => {
    const earlier = (await MeshNode.start('e')).listen();
    others.push(earlier);
    const peer = await new RawPeer(earlier.port).shake({ id: 'p' }, 'e');
    raws.push(peer);
    const frame = peer.frame([
      { group: 'new', message: { type: 'release-lease', version: 1, successor: 'somebody' } },
      { group: 'main', message: ask(1) },
    ]);
    peer.post(withLaterType(frame, 0));
    peer.post(peer.frame([{ group: 'main', message: ask(2) }]));
    await until('both known messages are heard', () => earlier.heard.got.length === 2);
    assert.deepEqual(
      earlier.heard.got.map(({ message }) => message),
      [ask(1), ask(2)],
    );
    assert.equal(peer.closed, null);
  });

  test('a frame above the limit is closed with 1009, before and after the handshake', async () => {
    const good = await goodPeer();
    const huge = Buffer.alloc(FRAME_BYTES_MAX + 1);
    for (const peer of [await raw().open(), await goodPeer('x')]) {
      peer.socket.send(huge);
      const { code } = await peer.closing();
      assert.ok(code === 1009 || code === 1006, `${code}`);
    }
    await unharmed(good);
    assert.deepEqual(
      node.heard.got.map(({ from }) => from),
      ['p'],
    );
  });

  test('only the link of a silent peer is closed', async () => {
    const good = await goodPeer();
    const silent = await goodPeer('x');
    silent.socket.pause();
    await until('the silent one is given up', () => !node.transport.isConnected('x'));
    assert.ok(node.transport.isConnected('p'));
    assert.ok(node.events.some(({ name, fields }) => name === 'mesh-down' && fields['reason'] === 'silent'));
    await unharmed(good);
  });

  test('messages to a slow peer are dropped at a limit, and other peers get theirs', async (context) => {
    // The clock is stopped, so that the slow peer never counts as silent.
    const nowMs = performance.now();
    context.mock.method(performance, 'now', () => nowMs);
    const bound = 1024 * 1024;
    const slowNode = (await MeshNode.start('s', { bufferBytesMax: bound })).listen();
    others.push(slowNode);
    const slow = await new RawPeer(slowNode.port).shake({ id: 'x' }, 's');
    const quick = await new RawPeer(slowNode.port).shake({ id: 'y' }, 's');
    raws.push(slow, quick);
    slow.socket.pause();
    const batch = new Uint8Array(100_000);
    for (let i = 0; i < 300; i++) {
      for (const to of ['x', 'y'])
        slowNode.transport.send(to, 'main', { type: 'forward', id: i, waitMs: 1, wantsOutcomes: false, batch });
      slowNode.transport.flush();
      await until('the quick one has it', () => quick.messages.length > 0);
      assert.equal(quick.received().length, 1);
    }
    const { traffic } = slowNode.transport;
    assert.ok(slowNode.transport.isConnected('x'));
    // The sockets of the system hold some of them, too.
    assert.ok((traffic.get('x')?.droppedMessages ?? 0) > 150);
    assert.equal(traffic.get('y')?.droppedMessages, 0);
  });

  test('at most 4 KiB are read from a connection before its handshake', async () => {
    const good = await goodPeer();
    const peer = await raw().open();
    peer.socket.send(Buffer.alloc(FRAME_BYTES_MAX - 1));
    await peer.closing();
    const refusals = node.events.filter(({ name }) => name === 'mesh-refused').map(({ fields }) => fields['reason']);
    assert.deepEqual(refusals, ['more than 4096 bytes without a proof']);
    await unharmed(good);
  });

  test('a peer is linked while 128 connections send no handshake, and the oldest of them is closed', async (context) => {
    withoutTimeouts(context);
    const crowd: RawPeer[] = [];
    for (let i = 0; i < 128; i++) crowd.push(await raw().open());
    await unharmed(await goodPeer());
    assert.notEqual(crowd[0]?.closed, null);
    assert.equal(crowd[127]?.closed, null);
  });

  test('the only connection of an address is not closed, however many others open', async (context) => {
    withoutTimeouts(context);
    const single = await raw({ localAddress: '127.0.0.2' }).open();
    for (let i = 0; i < 140; i++) await raw().open();
    assert.equal(single.closed, null);
  });

  test('redirects are not followed, and only http and https are dialed', async () => {
    let knocks = 0;
    const trap = createServer((_request, response) => response.end()).on('upgrade', (_request, socket) => {
      knocks++;
      socket.end();
    });
    const redirect = createServer().on('upgrade', (_request, socket) => {
      socket.end(`HTTP/1.1 302 Found\r\nLocation: ${urlOf(trap)}/mesh\r\nConnection: close\r\n\r\n`);
    });
    for (const server of [trap, redirect]) {
      server.listen(0, '127.0.0.1');
      await once(server, 'listening');
      others.push({
        stop: async () => {
          server.close();
          server.closeAllConnections();
        },
      });
    }
    node.transport.setPeers([
      { id: 'z1', url: urlOf(redirect) },
      { id: 'z2', url: 'file:///etc/passwd' },
      { id: 'z3', url: 'not a url' },
      { id: 'z4', url: `http://user:password@${urlOf(trap).slice(7)}` },
    ]);
    await until('all have failed', () =>
      ['z1', 'z2', 'z3', 'z4'].every((id) => node.events.some(({ fields }) => fields['who'] === id)),
    );
    assert.equal(knocks, 0);
    assert.equal(JSON.stringify(node.events).includes('password@'), false);
  });

  test('a connection that is cut during the upgrade does no harm', async () => {
    const socket = connect(node.port, '127.0.0.1');
    await once(socket, 'connect');
    socket.write('GET /mesh HTTP/1.1\r\nHost: x\r\nUpgrade: websocket\r\nConnection: Upgr');
    socket.destroy();
    await unharmed(await goodPeer());
  });
});

/** No handshake times out in this test, so the number of connections alone decides which of them are closed. */
function withoutTimeouts(context: TestContext): void {
  // The mesh imports this function, so `mock.timers` wouldn't reach it.
  const held = context.mock.method(timers, 'setTimeout', () => ({ unref: () => undefined }));
  syncBuiltinESMExports();
  context.after(() => {
    held.mock.restore();
    syncBuiltinESMExports();
  });
}

function urlOf(server: ReturnType<typeof createServer>): string {
  const address = server.address();
  assert.ok(address !== null && typeof address === 'object');
  return `http://127.0.0.1:${address.port}`;
}
