// The client refuses the same operations as the server, but in the call that has the mistake.
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import type { Transaction } from '../../packages/client/src/index.js';
import { KEY_BYTES_MAX, TTL_MS_MAX } from '../../src/base/checks.js';
import { createTestNode } from '../../src/test.js';

const node = await createTestNode();
after(() => node.close());

const NAMES = [
  '',
  'a',
  'a\0',
  '\ud800',
  '😀',
  'ä'.repeat(KEY_BYTES_MAX / 2),
  `${'ä'.repeat(KEY_BYTES_MAX / 2)}a`,
  5,
  null,
];
const NUMBERS = [0, 1, -1, 19.99, Number.NaN, 2 ** 53, '1', null, TTL_MS_MAX, TTL_MS_MAX + 1];

type Case = readonly [call: (transaction: Transaction) => unknown, list: 'if' | 'then', item: object];

const CASES: readonly Case[] = [
  ...(NAMES as string[]).flatMap((name): Case[] => [
    [(each) => each.put(name, 1), 'then', { put: { key: name, value: 1 } }],
    [(each) => each.delete(name), 'then', { delete: { key: name } }],
    [(each) => each.append(name, 1), 'then', { append: { stream: name, value: 1 } }],
    [(each) => each.deleteStream(name), 'then', { deleteStream: { stream: name } }],
    [(each) => each.if(name, null), 'if', { key: name, exists: false }],
  ]),
  ...(NUMBERS as number[]).flatMap((number): Case[] => [
    [(each) => each.add('n', number), 'then', { add: { key: 'n', by: number } }],
    [(each) => each.add('n', 0, { min: number }), 'then', { add: { key: 'n', by: 0, min: number } }],
    [(each) => each.add('n', 0, { max: number }), 'then', { add: { key: 'n', by: 0, max: number } }],
    [(each) => each.put('k', 1, { ttlMs: number }), 'then', { put: { key: 'k', value: 1, ttlMs: number } }],
    [(each) => each.append('s', 1, { ttlMs: number }), 'then', { append: { stream: 's', value: 1, ttlMs: number } }],
    [(each) => each.ifRevision('s', number), 'if', { stream: 's', revision: number }],
  ]),
  ...['"1.0"', '1.0', '""'].map((etag): Case => [(each) => each.if('k', etag), 'if', { key: 'k', etag }]),
  [
    (each) => each.put('k', 1, { ttlMs: 1, keepTtl: true }),
    'then',
    { put: { key: 'k', value: 1, ttlMs: 1, keepTtl: true } },
  ],
];

const send = (list: string, items: readonly object[]) =>
  node.machine('kv').propose({ op: 'transaction', [list]: items });

test('a call throws exactly if the server would refuse its operation', async () => {
  for (const [call, list, item] of CASES) {
    const isRefused = await send(list, [item]).then(
      () => false,
      () => true,
    );
    const transaction = node.transact();
    if (isRefused) assert.throws(() => call(transaction), { code: 'invalid-request' }, JSON.stringify(item));
    else call(transaction);
    // A call that throws has added nothing.
    await transaction.commit();
  }
});

test('an error names the operation and its key, wherever it is found', async () => {
  await node.kv.put('name', 'Ada');
  assert.throws(() => node.transact().add('sum', 19.99), {
    message: 'add "sum": by must be a whole number, not 19.99',
  });
  assert.throws(() => node.transact().put('map', new Map()), { message: /^put "map": a value of type Map/ });
  await assert.rejects(send('then', [{ add: { key: 'sum', by: 19.99 } }]), { message: /^add "sum": by must be/ });
  await assert.rejects(send('then', [{ append: { stream: 'orders' } }]), { message: /^append "orders": / });
  await assert.rejects(node.transact().put('other', 1).add('name', 1).commit(), { message: /^add "name": / });
});
