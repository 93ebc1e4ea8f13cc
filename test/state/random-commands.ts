// Random commands for everything that a group keeps, a tenth of them malformed.
import type { Random } from '../../src/core/random.js';
import type { Command } from '../../src/state/format/command.js';

type Order = Readonly<Record<string, unknown>>;
type Content = Pick<Command, 'machine' | 'encoding' | 'bytes'>;

/** `lastInstance` lets some commands refer to what was there before. */
export function randomContent(random: Random, lastInstance: number): Content {
  const pick = <T>(...items: readonly T[]): T => items[random.below(items.length)] as T;
  const maybe = <T>(name: string, value: T): Record<string, T> => (random.below(3) === 0 ? { [name]: value } : {});
  const key = () => pick('a', 'b', 'b/c', '\u{1f600}', 'sum');
  const ttl = () => maybe('ttlMs', 1 + random.below(3000));
  const etag = () => `${Math.max(lastInstance - random.below(9), 0)}.${random.below(2)}`;
  const value = () => pick<unknown>(1, 'text', null, { a: [1, { b: 'c' }] }, 'long '.repeat(1500), [], 17.5);
  const fence = () => 1 + random.below(40);
  const put = () => ({ key: key(), value: value(), ...ttl() });
  const add = () => ({ key: 'sum', by: random.below(9) - 4, ...maybe('min', -5), ...maybe('max', 9), ...ttl() });
  const stream = () => pick('s/a', 's/b', 't');
  const append = () => ({ stream: stream(), value: value(), ...ttl() });
  const consumer = () => pick('c', 'd');
  const save = () => ({
    name: consumer(),
    cursor: `${Math.max(lastInstance, 0)}:0:0:${random.below(2)}:${1 + random.below(3)}:${etag()}`,
  });
  const failure = { error: 'no', isOneTransaction: false, divide: false, isShared: true, instanceId: 1, index: 0 };
  const operation = () =>
    pick<() => Order>(
      () => ({ put: put() }),
      () => ({ add: add() }),
      () => ({ delete: { key: key() } }),
      () => ({ get: { key: key() } }),
      () => ({ append: append() }),
      () => ({ deleteStream: { stream: stream() } }),
      () => ({ saveConsumer: save() }),
    )();
  const condition = () =>
    pick<Order>(
      { key: key(), exists: random.below(2) === 0 },
      { key: key(), etag: `"${etag()}"` },
      { lock: 'l', fence: fence() },
      { stream: stream(), revision: random.below(4) },
    );
  const some = <T>(make: () => T): T[] => Array.from({ length: random.below(4) }, make);
  const orders: Readonly<Record<string, readonly (() => Order)[]>> = {
    kv: [
      () => ({ op: 'put', ...put(), ...maybe('ifMatch', pick('*', etag())), ...maybe('ifNoneMatch', true) }),
      () => ({ op: 'put', key: key(), value: value(), keepTtl: true }),
      () => ({ op: 'add', ...add() }),
      () => ({ op: 'delete', key: key(), ...maybe('ifMatch', etag()) }),
      // biome-ignore lint/suspicious/noThenProperty: it's the name of the field.
      () => ({ op: 'transaction', if: some(condition), then: some(operation), else: some(operation) }),
    ],
    lock: [
      () => ({
        op: 'acquire',
        name: pick('l', 'm'),
        owner: pick('ada', 'bob', 'eve'),
        ttlMs: 1 + random.below(9000),
        ...maybe('slots', 2),
        ...maybe('waiter', pick('w1', 'w2')),
      }),
      () => ({ op: 'renew', name: 'l', fence: fence(), ttlMs: 1000 }),
      () => ({ op: 'renewAll', locks: some(() => ({ name: pick('l', 'm'), fence: fence(), ttlMs: 900 })) }),
      () => ({ op: 'release', name: pick('l', 'm', 'l/0', 'm/1'), fence: fence() }),
      () => ({ op: 'leave', key: `key ${random.below(40)}`, through: lastInstance }),
    ],
    stream: [
      () => ({ op: 'append', ...append() }),
      () => ({ op: 'append', ...append(), ifRevision: random.below(4) }),
      () => ({ op: 'delete', stream: stream() }),
      () => ({ op: 'truncate', stream: stream(), before: 1 + random.below(4), instance: Math.max(lastInstance, 0) }),
    ],
    consumer: [
      () => ({
        op: 'create',
        name: consumer(),
        ...pick<Order>({ streamPrefix: 's/', partitionCount: 2 }, { machines: 'log' }),
      }),
      () => ({ op: 'save', ...save() }),
      () => ({ op: 'fail', ...save(), ...failure, cause: pick('error', 'vanished') }),
      () => ({ op: 'reset', name: consumer(), ...maybe('partition', 1), ...maybe('instance', 0) }),
      () => ({ op: 'resume', name: consumer(), instance: random.below(50), startedAt: Math.max(lastInstance, 0) }),
      () => ({ op: 'delete', name: consumer() }),
    ],
  };
  const machine = pick('kv', 'lock', 'stream', 'consumer', 'log');
  const order: unknown = machine === 'log' ? value() : pick(...(orders[machine] as readonly (() => Order)[]))();
  const sent = random.below(10) === 0 && typeof order === 'object' && order !== null ? malformed(random, order) : order;
  return { machine, encoding: 'json', bytes: Buffer.from(JSON.stringify(sent)) };
}

const STRANGE: readonly unknown[] = [
  ...[null, true, -1, 1e308, 0.5, '', '__proto__', 'constructor', '\ud800', 'x'.repeat(5000), [], {}, [[]]],
  ...['[', JSON.parse('{"__proto__":{"op":true}}'), { key: { key: {} } }],
];

/** Replaces something somewhere in the command, except its name. */
function malformed(random: Random, command: object): object {
  const copy = JSON.parse(JSON.stringify(command)) as Record<string, unknown>;
  for (let at = copy; ; ) {
    const names = Object.keys(at).filter((name) => at !== copy || name !== 'op');
    const name = names[random.below(names.length)];
    if (name === undefined) return copy;
    const inner = at[name];
    if (typeof inner !== 'object' || inner === null || Object.keys(inner).length === 0 || random.below(3) === 0) {
      at[name] = STRANGE[random.below(STRANGE.length)];
      return copy;
    }
    at = inner as Record<string, unknown>;
  }
}
