import assert from 'node:assert/strict';
import { once } from 'node:events';
import { afterEach, describe, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { type WebSocket, WebSocketServer } from 'ws';
import { InvariantBroken } from '../../src/core/invariant.js';
import type { TraceEvent } from '../../src/engine/ports.js';
import { HEARTBEAT_MS, RECONNECT_MS, SILENCE_MS_MAX } from '../../src/net/limits.js';
import type { MeshOptions } from '../../src/net/mesh.js';
import { ask } from '../../src/testing/conformance/transport.js';
import { block } from '../block.js';
import { freePort } from '../free-port.js';
import { until } from '../until.js';
import { FRAME_BYTES_MAX, MeshNode, RawPeer } from './mesh-world.js';

describe('the mesh', () => {
  const nodes: MeshNode[] = [];
  const raws: RawPeer[] = [];

  afterEach(async () => {
    for (const raw of raws.splice(0)) raw.socket.terminate();
    await Promise.all(nodes.splice(0).map((node) => node.stop()));
  });

  async function start(id: string, changes: Partial<MeshOptions> = {}, port = 0): Promise<MeshNode> {
    const node = (await MeshNode.start(id, changes, port)).listen();
    nodes.push(node);
    return node;
  }

  function introduce(...all: readonly MeshNode[]): void {
    for (const node of all) node.transport.setPeers(all.map(({ address }) => address));
  }

  async function linked(...all: readonly MeshNode[]): Promise<void> {
    await until('all are linked', () =>
      all.every((node) => all.every((other) => other === node || node.transport.isConnected(other.address.id))),
    );
  }

  async function reached(from: MeshNode, to: MeshNode, open: number): Promise<void> {
    from.transport.send(to.address.id, 'main', ask(open));
    from.transport.flush();
    await until(`${open} arrives`, () => to.heard.opens(from.address.id).includes(open));
  }

  /** The same where a link may give way to another on the way: what was on the first is lost, and is said again. */
  async function reachedAtLast(from: MeshNode, to: MeshNode, open: number): Promise<void> {
    let saidAt = Number.NEGATIVE_INFINITY;
    await until(`${open} arrives`, () => {
      if (to.heard.opens(from.address.id).includes(open)) return true;
      if (performance.now() - saidAt > 100) {
        saidAt = performance.now();
        from.transport.send(to.address.id, 'main', ask(open));
        from.transport.flush();
      }
      return false;
    });
  }

  function roleOf(node: MeshNode): unknown {
    return node.events.filter(({ name }) => name === 'mesh-up').at(-1)?.fields['role'];
  }

  /** Returns the incarnation of a node, as its peers see it. */
  async function lifeOf(node: MeshNode): Promise<string> {
    const probe = await new RawPeer(node.port).shake({ id: 'probe' }, node.address.id);
    probe.socket.terminate();
    return probe.session?.incarnation ?? '';
  }

  test('a restarted peer is linked again, and its new store is reported', async () => {
    const [a, b] = [await start('a'), await start('b')];
    introduce(a, b);
    await linked(a, b);
    await b.stop();
    await until('a notices', () => !a.transport.isConnected('b'));
    await sleep(300);
    const again = await start('b', { store: 'another store' }, b.port);
    again.transport.setPeers([a.address]);
    await linked(a, again);
    await reachedAtLast(a, again, 1);
    await reachedAtLast(again, a, 2);
    assert.equal(a.heard.linked.get('b')?.store, 'another store');
  });

  test('a node that sends a lot of data as soon as it is linked keeps the link', async () => {
    const batch = new Uint8Array(200_000);
    const greet = ({ name }: TraceEvent): void => {
      if (name !== 'mesh-up') return;
      b.transport.send('a', 'main', { type: 'forward', id: 1, waitMs: 1, wantsOutcomes: false, batch });
      b.transport.flush();
    };
    const [a, b] = [await start('a'), await start('b', { trace: greet })];
    introduce(a, b);
    await until('it arrives', () => a.heard.got.length > 0);
    assert.deepEqual(a.heard.events, ['connected b']);
    assert.ok(a.events.every(({ name }) => name !== 'mesh-down'));
  });

  test('two nodes that dial each other at the same time keep the same one of the two links', async () => {
    for (let round = 0; round < 6; round++) {
      const [a, b] = [await start('a'), await start('b')];
      b.transport.setPeers([a.address]);
      await sleep(2 * round);
      a.transport.setPeers([b.address]);
      await linked(a, b);
      await sleep(50);
      await reachedAtLast(a, b, 1);
      await reachedAtLast(b, a, 2);
      const roles = () => [roleOf(a), roleOf(b)].sort().join();
      await until(`each has one end of the link, round ${round}`, () => roles() === 'initiator,responder');
      await Promise.all([a.stop(), b.stop()]);
    }
  });

  test('the link that the smaller id has dialed replaces that of the larger id', async () => {
    const [a, b] = [await start('a'), await start('b')];
    b.transport.setPeers([a.address]);
    await linked(a, b);
    // What b sees when a, the same process, has dialed too.
    const dial = await new RawPeer(b.port).shake({ id: 'a', incarnation: await lifeOf(a) }, 'b');
    raws.push(dial);
    await until('the earlier link is gone', () => !a.transport.isConnected('b'));
    assert.equal(dial.closed, null);
    assert.deepEqual(b.heard.events, ['connected a', 'disconnected a', 'connected a']);
  });

  test('the larger id cannot open a second link to the same process', async () => {
    const [b, c] = [await start('b'), await start('c')];
    introduce(b, c);
    await linked(b, c);
    const second = new RawPeer(b.port);
    raws.push(second);
    await assert.rejects(second.shake({ id: 'c', incarnation: await lifeOf(c) }, 'b'), /4409/);
    await reached(b, c, 1);
    assert.deepEqual(b.heard.events, ['connected c']);
  });

  test('a second process with the id of a connected peer is refused, and all three log it', async () => {
    const [b, c] = [await start('b'), await start('c')];
    introduce(b, c);
    await linked(b, c);
    const second = await start('c');
    second.transport.setPeers([b.address]);
    for (const node of [b, c, second]) {
      await until('it is logged', () => node.events.some(({ name }) => name === 'duplicate-node-id'));
      const { fields } = node.events.find(({ name }) => name === 'duplicate-node-id') ?? {};
      assert.match(
        String(fields?.['detail']),
        /^another process uses the node id c \(connected from .*127\.0\.0\.1[:\d]*\); stop/,
      );
    }
    await reached(b, c, 1);
    assert.deepEqual([b.heard.events, c.heard.events, second.heard.events], [['connected c'], ['connected b'], []]);
  });

  test('a process with the store of the member replaces a connected one with the same id', async () => {
    const b = await start('b');
    b.transport.setPeers([{ id: 'c', url: 'http://127.0.0.1:1', store: 'store of the member' }]);
    const wrong = await new RawPeer(b.port).shake({ id: 'c', incarnation: 'one', store: 'empty' }, 'b');
    const right = await new RawPeer(b.port).shake({ id: 'c', incarnation: 'two', store: 'store of the member' }, 'b');
    raws.push(wrong, right);
    assert.match((await wrong.closing()).reason, /another process uses the node id c/);
    await assert.rejects(new RawPeer(b.port).shake({ id: 'c', incarnation: 'one', store: 'empty' }, 'b'), /4423/);
    assert.equal(right.closed, null);
  });

  test('a peer is followed to its new address', async () => {
    const [a, b] = [await start('a'), await start('b')];
    a.transport.setPeers([{ id: 'b', url: 'http://127.0.0.1:1' }]);
    await until('the dial has failed', () => a.events.some(({ name }) => name === 'mesh-dial-failed'));
    a.transport.setPeers([b.address]);
    await linked(a, b);
  });

  test('there is no warning about a peer that is not up in the first seconds', async () => {
    const a = await start('a');
    a.transport.setPeers([{ id: 'b', url: 'http://127.0.0.1:1' }]);
    await until('the dial has failed', () => a.events.length > 0);
    assert.deepEqual([a.events[0]?.name, a.events[0]?.level], ['mesh-dial-failed', 'debug']);
  });

  test('a peer that is still starting says so', async () => {
    const [a, b] = [await start('a'), await MeshNode.start('b')];
    nodes.push(b);
    a.transport.setPeers([b.address]);
    await until('the dial has failed', () => a.events.length > 0);
    assert.equal(a.events[0]?.fields['reason'], 'not ready');
  });

  test('a peer that is too slow for the handshake does not count as refusing this node', async (context) => {
    const port = await freePort();
    const frozen = new WebSocketServer({ port, host: '127.0.0.1' });
    context.after(() => frozen.close());
    const a = await start('a');
    a.transport.setPeers([{ id: 'b', url: `http://127.0.0.1:${port}` }]);
    await until('the dial has failed', () => a.events.some(({ fields }) => fields['reason'] === 'handshake timed out'));
    assert.equal(a.transport.refusalOf('b'), null);
  });

  test('a copy of a member is refused while the member is down, wherever it claims to be', async () => {
    const [b, down] = [await start('b'), `http://127.0.0.1:${await freePort()}`];
    b.transport.setPeers([{ id: 'a', url: down }]);
    for (const url of [down, 'http://127.0.0.1:1']) {
      const copy = await start('a', { url });
      copy.transport.setPeers([b.address]);
      await until('it is told', () => copy.transport.refusalOf('b') !== null);
      assert.match(copy.transport.refusalOf('b') ?? '', /^a does not answer at 127.*run paxmesh members set/);
      assert.deepEqual(b.heard.events, []);
      await copy.stop();
    }
  });

  test('a node that joins keeps its link and loses no message, whichever id is smaller', async () => {
    for (const [memberId, newId] of [
      ['a', 'b'],
      ['b', 'a'],
    ] as const) {
      const [member, port] = [await start(memberId), await freePort()];
      const newcomer = await start(newId, { url: `http://127.0.0.1:${port}` }, port);
      newcomer.transport.setPeers([member.address]);
      await linked(member, newcomer);
      member.transport.setPeers([newcomer.address]);
      await Promise.all([1, 2, 3].map((open) => reached(newcomer, member, open)));
      await reached(member, newcomer, 4);
      assert.deepEqual(member.heard.opens(newId), [1, 2, 3]);
      for (const { events } of [member, newcomer])
        assert.deepEqual(
          events.filter(({ level }) => level !== 'debug').map(({ name }) => name),
          ['mesh-up'],
        );
      await Promise.all([member.stop(), newcomer.stop()]);
    }
  });

  test('a new member that sends a lot while its address is slow to answer does not count as silent', async (t) => {
    const [b, port] = [await start('b'), await freePort()];
    const slow = new WebSocketServer({ port, host: '127.0.0.1' });
    t.after(() => slow.close());
    const url = `http://127.0.0.1:${port}`;
    const a = await new RawPeer(b.port).shake({ id: 'a', url }, 'b');
    raws.push(a);
    b.transport.setPeers([{ id: 'a', url }]);
    const batch = new Uint8Array(1_000_000);
    a.post(a.frame([{ group: 'main', message: { type: 'forward', id: 1, waitMs: 1, wantsOutcomes: false, batch } }]));
    const ended = () => b.events.find(({ name }) => name === 'mesh-down');
    await until('the link has ended', () => ended() !== undefined);
    assert.equal(ended()?.fields['reason'], 'the new member has not answered at its address');
  });

  test('a member that started during an attempt to reach it is looked for again before it is refused', async (t) => {
    const [b, port] = [await start('b'), await freePort()];
    const starting = new WebSocketServer({ port, host: '127.0.0.1' });
    t.after(() => {
      for (const client of starting.clients) client.terminate();
      starting.close();
    });
    const url = `http://127.0.0.1:${port}`;
    const connect = () => new RawPeer(b.port).shake({ id: 'a', url, incarnation: 'new' }, 'b');
    b.transport.setPeers([{ id: 'a', url }]);
    const [attempt] = (await once(starting, 'connection')) as [WebSocket];
    await assert.rejects(connect, /4409/);
    attempt.terminate();
    await until('the attempt has failed', () => b.events.some(({ name }) => name === 'mesh-dial-failed'));
    await assert.rejects(connect, /4409/);
  });

  test('a member is accepted once it answers at its address, whichever of the two connects first', async () => {
    for (const ids of ['ab', 'ba']) {
      const [first, second] = await Promise.all(
        [...ids].map(async (id) => {
          const port = await freePort();
          return start(id, { url: `http://127.0.0.1:${port}` }, port);
        }),
      );
      assert.ok(first && second);
      introduce(first, second);
      await linked(first, second);
      await Promise.all([first.stop(), second.stop()]);
    }
  });

  // For each member, the second list has the index of the member whose address it was given.
  for (const [ids, addressIndexes] of [
    ['abc', [1, 2, 0]],
    ['abc', [1, 0, 2]],
    ['abcde', [1, 0, 4, 2, 3]],
  ] as const) {
    test(`members that have swapped addresses find each other: ${addressIndexes}`, async () => {
      const urls = await Promise.all([...ids].map(async () => `http://127.0.0.1:${await freePort()}`));
      const nodes = await Promise.all(
        [...ids].map((id, index) => {
          const url = urls[addressIndexes[index] ?? 0] ?? '';
          return start(id, { url }, Number(new URL(url).port));
        }),
      );
      const former = [...ids].map((id, index) => ({ id, url: urls[index] ?? '' }));
      for (const { transport } of nodes) transport.setPeers(former);
      for (const node of nodes) {
        for (const other of nodes) if (other !== node) await linked(node, other);
      }
    });
  }

  test('another node at the address of a peer is noticed', async () => {
    const [a, x] = [await start('a'), await start('x')];
    a.transport.setPeers([{ id: 'b', url: x.address.url }]);
    await until('it says so', () =>
      a.events.some(({ fields }) => String(fields['reason']).includes('x answers at the address of')),
    );
    assert.deepEqual([...a.heard.events, ...x.heard.events], []);
  });

  test('a disconnected node that is not a member is not dialed', async () => {
    const [a, b] = [await start('a'), await start('b')];
    b.transport.setPeers([a.address]);
    await linked(a, b);
    await b.stop();
    await until('a notices', () => !a.transport.isConnected('b'));
    await sleep(2 * RECONNECT_MS);
    assert.equal(a.transport.traffic.size, 0);
    assert.deepEqual(
      a.events.map(({ name }) => name),
      ['mesh-up', 'mesh-down'],
    );
  });

  test('the messages of a turn are sent in one frame, or in several when they are too large for one', async () => {
    const a = await start('a');
    const b = await new RawPeer(a.port).shake({ id: 'b' }, 'a');
    raws.push(b);
    for (let i = 0; i < 100; i++) a.transport.send('b', 'main', ask(i));
    a.transport.flush();
    await until('the frame arrives', () => b.messages.length === 1);
    assert.equal(b.received().length, 100);
    const batch = new Uint8Array(100_000);
    for (let i = 0; i < 10; i++)
      a.transport.send('b', 'main', { type: 'forward', id: i, waitMs: 1, wantsOutcomes: false, batch });
    a.transport.flush();
    await until('all arrive', () => b.messages.length === 5);
    assert.equal(b.received().length, 10);
  });

  test('the largest frame is delivered, and a larger message is dropped', async () => {
    const [a, b] = [await start('a'), await start('b')];
    introduce(a, b);
    await linked(a, b);
    const forward = (length: number) =>
      ({ type: 'forward', id: length, waitMs: 1, wantsOutcomes: false, batch: new Uint8Array(length) }) as const;
    a.transport.send('b', 'main', ask(1));
    a.transport.send('b', 'main', forward(FRAME_BYTES_MAX - 100));
    a.transport.send('b', 'main', forward(FRAME_BYTES_MAX));
    a.transport.send('b', 'main', ask(2));
    a.transport.flush();
    await until('the last arrives', () => b.heard.opens('a').includes(2));
    assert.deepEqual(
      b.heard.got.map(({ message }) => message.type),
      ['ask', 'forward', 'ask'],
    );
    assert.equal(a.transport.traffic.get('b')?.droppedMessages, 1);
    assert.deepEqual(b.heard.events, ['connected a']);
  });

  test('a link to an old node ends when the cluster switches, and both learn why, whatever their names', async () => {
    const [old, next] = ['old'.repeat(20), 'new'.repeat(20)];
    let protocol = 1;
    const a = await start(old);
    const b = await start(next, { build: { version: '0.2.0', oldest: 1, newest: 2 }, protocol: () => protocol });
    introduce(a, b);
    await linked(a, b);
    protocol = 2;
    const reason = `${old} has paxmesh 0.1.0 and ${next} has 0.2.0, and the cluster has switched to protocol 2; upgrade ${old}`;
    await until('both know', () => a.transport.refusalOf(next) === reason && b.transport.refusalOf(old) === reason);
  });

  test('different limits of values are logged when a peer connects', async () => {
    const a = (await MeshNode.start('a')).listen({ valueBytesMax: 20 });
    const b = (await MeshNode.start('b')).listen({ valueBytesMax: 1 });
    nodes.push(a, b);
    introduce(a, b);
    await linked(a, b);
    const detail = a.events.find(({ name }) => name === 'value-limits-differ')?.fields['detail'];
    assert.equal(detail, 'PAXMESH_VALUE_BYTES_MAX is 1 on b and 20 here; give all members the same value');
    assert.ok(b.events.some(({ name }) => name === 'value-limits-differ'));
  });

  test('a node that was paused does not close its links for silence', async () => {
    const [a, b] = [await start('a'), await start('b')];
    introduce(a, b);
    await linked(a, b);
    await sleep(2 * HEARTBEAT_MS);
    block(SILENCE_MS_MAX + 2 * HEARTBEAT_MS);
    await sleep(2 * HEARTBEAT_MS);
    assert.deepEqual([...a.heard.events, ...b.heard.events], ['connected b', 'connected a']);
  });

  test('a broken invariant in the listener is reported to the node, and nothing more is delivered', async () => {
    const a = await start('a');
    const b = await MeshNode.start('b');
    nodes.push(b);
    const got: number[] = [];
    const broken = new InvariantBroken('of-this-test', 'at 2');
    b.listen(undefined, {
      connected: () => undefined,
      disconnected: () => undefined,
      received: (_from, _group, message) => {
        if (message.type !== 'ask') return;
        got.push(message.open);
        if (message.open === 2) throw broken;
      },
    });
    a.transport.setPeers([b.address]);
    await until('a is linked', () => a.transport.isConnected('b'));
    for (const open of [1, 2, 3]) a.transport.send('b', 'main', ask(open));
    a.transport.flush();
    await until('the node hears of it', () => b.fatal.length > 0);
    await until('a is told', () => !a.transport.isConnected('b'));
    assert.deepEqual(got, [1, 2]);
    assert.deepEqual(b.fatal, [broken]);
  });

  test('the mesh closes in time although a peer does not answer, and frees its port', async () => {
    const a = await start('a');
    const raw = await new RawPeer(a.port).shake({ id: 'x' }, 'a');
    raws.push(raw);
    raw.socket.pause();
    await a.stop();
    assert.deepEqual(a.heard.events, ['connected x', 'disconnected x']);
    await start('a', {}, a.port);
  });

  test('the traffic of a peer is counted over all its links', async () => {
    const [a, b] = [await start('a'), await start('b')];
    introduce(a, b);
    await linked(a, b);
    await reached(a, b, 1);
    await b.stop();
    await until('a notices', () => !a.transport.isConnected('b'));
    const again = await start('b', {}, b.port);
    await linked(a, again);
    await reached(a, again, 2);
    await reached(again, a, 3);
    const { bytesIn = 0, bytesOut = 0, droppedMessages } = a.transport.traffic.get('b') ?? {};
    assert.ok(bytesIn > 0);
    assert.ok(bytesOut > bytesIn, 'this node has sent two messages and received one');
    assert.equal(droppedMessages, 0);
  });

  test('two nodes that turn out to be of different clusters disconnect and do not dial again', async () => {
    const gid: Record<string, string | null> = { a: null, b: null };
    const a = await start('a', { gid: () => gid['a'] ?? null });
    const b = await start('b', { gid: () => gid['b'] ?? null });
    introduce(a, b);
    await linked(a, b);
    gid['a'] = 'one';
    gid['b'] = 'another';
    a.transport.disconnect('b');
    await until('the link is gone', () => !a.transport.isConnected('b') && !b.transport.isConnected('a'));
    await until('the next handshake is refused', () =>
      [...a.events, ...b.events].some(({ fields }) => String(fields['reason']).includes('another cluster')),
    );
    assert.equal(a.transport.isConnected('b'), false);
  });
});

test('an empty node only links to one of two clusters at a time', async (t) => {
  const [a, b, c] = await Promise.all(
    ['a', 'b', 'c'].map(async (id) => (await MeshNode.start(id, { gid: () => (id === 'c' ? null : id) })).listen()),
  );
  assert.ok(a && b && c);
  t.after(() => Promise.all([b.stop(), c.stop()]));
  for (const node of [a, c]) node.transport.setPeers([a.address, c.address]);
  await until('c is linked to a', () => c.transport.isConnected('a'));
  b.transport.setPeers([b.address, c.address]);
  await until('b is told why', () => JSON.stringify(b.events).includes('is joining a, which has another cluster'));
  assert.equal(c.transport.isConnected('b'), false);
  await a.stop();
  await until('c is linked to b', () => c.transport.isConnected('b'));
});

test('a node that joins a cluster loses its link to a node that might be of another one', async (t) => {
  for (const other of ['another', null]) {
    const gid: Record<string, string | null> = { a: null, b: other };
    const a = (await MeshNode.start('a', { gid: () => gid['a'] ?? null, isRecovered: () => true })).listen();
    const b = (await MeshNode.start('b', { gid: () => gid['b'] ?? null })).listen();
    t.after(() => Promise.all([a.stop(), b.stop()]));
    for (const node of [a, b]) node.transport.setPeers([a.address, b.address]);
    await until('they are linked', () => a.transport.isConnected('b') && b.transport.isConnected('a'));
    Object.assign(gid, { a: 'one', b: 'another' });
    const [from, to] = other === null ? [a, 'b'] : [b, 'a'];
    from.transport.send(to, 'main', ask(1));
    from.transport.flush();
    const heard = () => a.heard.got.length + b.heard.got.length;
    await until('the link is gone', () => heard() > 0 || !from.transport.isConnected(to));
    assert.equal(heard(), 0);
  }
});

test('a copy that connected before its id was a member is no longer heard once it is', async (t) => {
  const real = (await MeshNode.start('a')).listen();
  t.after(() => real.stop());
  for (const url of [real.address.url, `http://127.0.0.1:${await freePort()}`, '']) {
    const b = (await MeshNode.start('b')).listen();
    const copy = await new RawPeer(b.port).shake({ id: 'a', url: real.address.url, incarnation: 'copy' }, 'b');
    t.after(() => b.stop());
    b.transport.setPeers([{ id: 'a', url }]);
    copy.post(copy.frame([{ group: 'main', message: ask(1) }]));
    await until('it is heard or closed', () => b.heard.got.length > 0 || copy.closed !== null);
    assert.deepEqual(b.heard.got, []);
    await b.stop();
  }
});
