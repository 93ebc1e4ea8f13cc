// The client's watches and mirrors, on streams that end anywhere.
import assert from 'node:assert/strict';
import { afterEach, test } from 'node:test';
import { Paxmesh } from '../../packages/client/src/index.js';
import { eventually } from '../cluster/node-process.js';

let stop = new AbortController();

afterEach(() => {
  stop.abort();
  stop = new AbortController();
});

const put = (key: string, value: unknown, id?: string) => ({
  type: 'put',
  key,
  encoding: 'json',
  value,
  etag: `"${value}"`,
  id,
});
const reset = { type: 'reset', instanceId: 1 };
const ready = (id: string) => ({ type: 'ready', instanceId: 1, id });

/**
 * Answers each connection with the next list of frames, in pieces of some bytes, and then cuts it. The last one stays open. For null,
 * the connection is refused. A string is the gid of another history, which the request does not name.
 */
function served(connections: readonly (readonly object[] | string | null)[], pieceBytes = 7) {
  const positions: (string | null)[] = [];
  const fetch = async (url: unknown, { signal }: RequestInit = {}): Promise<Response> => {
    const frames = connections[positions.length];
    positions.push(new URL(String(url)).searchParams.get('after'));
    if (!frames) throw new TypeError('fetch failed');
    if (typeof frames === 'string') {
      const problem = { code: 'precondition-failed', outcome: 'none', status: 412, gid: frames };
      const headers = { 'content-type': 'application/problem+json' };
      return new Response(JSON.stringify(problem), { status: 412, headers });
    }
    const bytes = Buffer.from(frames.map((frame) => `data: ${JSON.stringify(frame)}\n\n`).join(''));
    const isLast = positions.length === connections.length;
    const body = new ReadableStream<Uint8Array>({
      start(controller) {
        for (let at = 0; at < bytes.length; at += pieceBytes) controller.enqueue(bytes.subarray(at, at + pieceBytes));
        if (isLast) signal?.addEventListener('abort', () => controller.error(signal.reason));
        else controller.close();
      },
    });
    return new Response(body, { headers: { 'paxmesh-name': new URL(String(url)).searchParams.get('name') ?? '' } });
  };
  const paxmesh = new Paxmesh({ urls: ['http://a', 'http://b'], fetch });
  return { positions, paxmesh, kv: paxmesh.kv };
}

test('a watch shows nothing of an instance that a lost connection cuts off, and all of it after reconnecting', async () => {
  const { positions, kv } = served([
    [reset, put('a', 1), put('b', 1), ready('g.1'), put('a', 2)],
    [reset, put('a', 3)],
    [put('a', 2), put('b', 2, 'g.2')],
  ]);
  const seen: unknown[] = [];
  for await (const change of kv.watch('', { signal: stop.signal })) {
    seen.push(change.type === 'put' ? `${change.key}${change.value}` : change.type);
    if (seen.at(-1) === 'b2') break;
  }
  assert.deepEqual(seen, ['a1', 'b1', 'ready', 'a2', 'b2']);
  assert.deepEqual(positions, [null, 'g.1', 'g.1']);
});

test('a mirror goes from the state after one instance to the next, and after a reset drops what is gone', async () => {
  const { kv } = served([
    [reset, put('a', 1), put('b', 1), put('c', 1), ready('g.1')],
    [reset, put('a', 2), put('b', 2), ready('g.9'), { type: 'delete', key: 'a', reason: 'expired', id: 'g.10' }],
  ]);
  const mirror = await kv.mirror('', { signal: stop.signal });
  const states = new Set<string>();
  await eventually('the mirror has followed', () => {
    states.add(JSON.stringify([...mirror]));
    return mirror.size === 1;
  });
  assert.deepEqual([...mirror], [['b', 2]]);
  const known = ['[["a",1],["b",1],["c",1]]', '[["a",2],["b",2]]', '[["b",2]]'];
  assert.deepEqual(
    [...states].filter((state) => !known.includes(state)),
    [],
  );
});

test('after a restore a mirror has the values of the new history, even where the ETags are the same', async () => {
  for (const options of [{}, { defaults: {} }]) {
    const { kv } = served([
      [reset, put('a', 1), put('b', 1), ready('g.1')],
      'h',
      [reset, { ...put('a', 1), value: 'new' }, ready('h.1')],
    ]);
    const mirror = await kv.mirror('', { signal: stop.signal, ...options });
    await eventually('the mirror follows the new history', () => mirror.get('a') === 'new');
    assert.equal(mirror.size, 1);
  }
});

test('a mirror with defaults can be used while no node answers, and a deleted key has its default again', async () => {
  const errors: unknown[] = [];
  const off = new Paxmesh({ urls: 'http://127.0.0.1:1' }).kv.mirror('flags/', {
    defaults: { 'flags/a': false },
    signal: stop.signal,
    onError: (error) => errors.push(error),
  });
  assert.equal(off.get('flags/a'), false);
  await eventually('the outage is reported', () => errors.length === 1);

  const { kv } = served([
    [reset, put('flags/a', true), put('flags/b', true), ready('g.1')],
    [{ type: 'delete', key: 'flags/a', reason: 'deleted', id: 'g.2' }],
  ]);
  const flags = kv.mirror('flags/', { defaults: { 'flags/a': false, 'flags/c': false }, signal: stop.signal });
  await eventually('the flags are known', () => flags.get('flags/a') === true && flags.get('flags/b') === true);
  await eventually('the flag is deleted', () => flags.get('flags/a') === false && flags.size === 3);
});

test('a mirror reports an outage when every node has failed, and not when another one takes over', async () => {
  for (const [refused, reports] of [[[null], 0] as const, [[null, null], 1] as const]) {
    const { kv } = served([[reset, put('flags/a', 1), ready('g.1')], ...refused, [put('flags/a', 2, 'g.2')]]);
    const errors: unknown[] = [];
    const onError = (error: unknown) => errors.push(error);
    const flags = kv.mirror('flags/', { defaults: { 'flags/a': 0 }, signal: stop.signal, onError });
    await eventually('the mirror follows again', () => flags.get('flags/a') === 2);
    assert.equal(errors.length, reports);
  }
});

test('a watch of a machine resumes at its position, and does not repeat an answer after a lost connection', async () => {
  const answer = (value: unknown, id: string) => ({ type: 'answer', instanceId: 1, value, id });
  const { positions, paxmesh } = served([
    [answer({ a: 1 }, 'g.1'), answer({ a: 2 }, 'g.2'), { type: 'bookmark', instanceId: 3, id: 'g.3' }],
    [answer({ a: 2 }, 'g.4')],
    [answer({ a: 3 }, 'g.5')],
  ]);
  const seen: unknown[] = [];
  for await (const state of paxmesh.machine('seats').watch<{ readonly a: number }>()) {
    seen.push(state.a);
    if (state.a === 3) break;
  }
  assert.deepEqual(seen, [1, 2, 3]);
  assert.deepEqual(positions, [null, 'g.3', 'g.4']);
});
