import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import { Paxmesh } from '../../packages/client/src/index.js';

interface Line {
  readonly value: { readonly op: string; readonly key: string; readonly value?: unknown };
}

test('of many puts of a key without await, the last one wins, even if requests overtake each other', async () => {
  const state = new Map<string, unknown>();
  let requests = 0;
  const fetch = async (_: unknown, { body }: RequestInit = {}): Promise<Response> => {
    const lines = String(body).trim().split('\n');
    await pause(requests++ === 0 ? 50 : 0);
    for (const line of lines) {
      const { op, key, value } = (JSON.parse(line) as Line).value;
      if (op === 'delete') state.delete(key);
      else state.set(key, value);
    }
    return new Response(lines.map(() => '{"instanceId":1,"index":0,"result":{"etag":"1"}}').join('\n'));
  };
  const { kv } = new Paxmesh({ urls: 'http://127.0.0.1:1', fetch: fetch as typeof globalThis.fetch });
  const calls: Promise<unknown>[] = Array.from({ length: 300 }, (_, n) => kv.put('a', n));
  calls.push(kv.put('b', 1), kv.delete('b'));
  await Promise.all(calls);
  assert.deepEqual([...state], [['a', 299]]);
});

const APPLIED = '{"status":201,"instanceId":1,"index":0,"result":{"etag":"1","value":1,"revision":1}}';
const FULL = '{"status":503,"code":"store-unavailable","outcome":"none","detail":"the store is full"}';

/** `answer` gets the commands of a request, and its number. */
function clientOf(answer: (commands: Line['value'][], request: number) => Promise<readonly string[]>): Paxmesh {
  let requests = 0;
  const fetch = async (_: unknown, { body }: RequestInit = {}): Promise<Response> => {
    const lines = String(body).trim().split('\n');
    const commands = lines.map((line) => (JSON.parse(line) as Line).value);
    return new Response((await answer(commands, requests++)).join('\n'));
  };
  return new Paxmesh({ urls: 'http://127.0.0.1:1', fetch: fetch as typeof globalThis.fetch });
}

test('appends keep their order when a slow request fails and is repeated in smaller ones', async () => {
  const applied: unknown[] = [];
  const sizes: number[] = [];
  const client = clientOf(async (commands, request) => {
    sizes.push(commands.length);
    if (request === 2) {
      await pause(1100);
      throw new TypeError('fetch failed');
    }
    await pause(request === 3 ? 50 : 0);
    applied.push(...commands.map(({ value }) => value));
    return commands.map(() => APPLIED);
  });
  const numbers = Array.from({ length: 600 }, (_, n) => n);
  await Promise.all(numbers.map((n) => client.stream('account').append(n)));
  assert.deepEqual(applied, numbers);
  assert.ok(Number(sizes[3]) < Number(sizes[2]), 'the repeated calls need several requests');
  assert.ok(sizes.length <= 13, 'calls share requests');
});

test('an add does not overtake an earlier put of its key', async () => {
  const applied: string[] = [];
  const { kv } = clientOf(async (commands, request) => {
    await pause(request === 0 ? 50 : 0);
    applied.push(...commands.map(({ op }) => op));
    return commands.map(() => APPLIED);
  });
  const put = kv.put('count', 0);
  await pause(0);
  await Promise.all([put, kv.add('count', 1)]);
  assert.deepEqual(applied, ['put', 'add']);
});

test('a refused put is not repeated after a later delete of its key was applied', async () => {
  const applied: string[] = [];
  const { kv } = clientOf(async (commands, request) => {
    return commands.map(({ op, key }) => {
      if (request === 0 && op === 'put') return FULL;
      applied.push(`${op} ${key}`);
      return APPLIED;
    });
  });
  const refused = assert.rejects(kv.put('a', 1), { code: 'store-unavailable', outcome: 'none' });
  await Promise.all([refused, kv.delete('a'), kv.put('b', 1)]);
  assert.deepEqual(applied, ['delete a', 'put b']);
});

test('a refused put is not repeated after a later delete of its key has timed out on the node', async () => {
  const late = '{"status":504,"code":"proposal-timeout","outcome":"unknown","detail":"timed out"}';
  const applied = new Set<string>();
  const { kv } = clientOf(async (commands, request) => {
    return commands.map(({ op }) => {
      if (request === 0 && op === 'put') return FULL;
      applied.add(op);
      return request === 0 ? late : APPLIED;
    });
  });
  const refused = assert.rejects(kv.put('a', 1), { code: 'store-unavailable', outcome: 'none' });
  await Promise.all([refused, kv.delete('a')]);
  assert.deepEqual([...applied], ['delete']);
});
