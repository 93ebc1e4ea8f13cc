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
