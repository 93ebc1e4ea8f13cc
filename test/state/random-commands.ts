// Random commands for everything that a group keeps, a tenth of them malformed.
import type { Random } from '../../src/core/random.js';
import type { Command } from '../../src/state/format/command.js';
import { bullmqCommand, malformed } from './bullmq-commands.js';
import { EPOCH_MS } from './feed.js';

type Order = Readonly<Record<string, unknown>>;
type Content = Pick<Command, 'machine' | 'encoding' | 'bytes'>;

/** `lastInstance` lets some commands refer to what was there before. */
export function randomContent(random: Random, timeMs: number, lastInstance: number): Content {
  const pick = <T>(...items: readonly T[]): T => items[random.below(items.length)] as T;
  const maybe = <T>(name: string, value: T): Record<string, T> => (random.below(3) === 0 ? { [name]: value } : {});
  const key = () => pick('a', 'b', 'b/c', '\u{1f600}', 'sum');
  const ttl = () => maybe('ttlMs', 1 + random.below(3000));
  const etag = () => `${Math.max(lastInstance - random.below(9), 0)}.${random.below(2)}`;
  const value = () => pick<unknown>(1, 'text', null, { a: [1, { b: 'c' }] }, 'long '.repeat(1500), [], 17.5);
  const fence = () => 1 + random.below(40);
  const put = () => ({ key: key(), value: value(), ...ttl() });
  const add = () => ({ key: 'sum', by: random.below(9) - 4, ...maybe('min', -5), ...maybe('max', 9), ...ttl() });
  const plainJob = () => ({
    queue: pick('a', 'b'),
    name: 'mail',
    data: { to: key() },
    ...maybe('id', `id${random.below(9)}`),
    ...maybe('delayMs', random.below(4000)),
    ...maybe('orderingKey', pick('k', 'l')),
  });
  const operation = () =>
    pick<() => Order>(
      () => ({ put: put() }),
      () => ({ add: add() }),
      () => ({ delete: { key: key() } }),
      () => ({ get: { key: key() } }),
      () => ({ job: plainJob() }),
    )();
  const condition = () =>
    pick<Order>(
      { key: key(), exists: random.below(2) === 0 },
      { key: key(), etag: `"${etag()}"` },
      { lock: 'l', fence: fence() },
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
    job: [() => ({ op: 'add', ...plainJob() })],
  };
  const machine = pick('kv', 'lock', 'job', 'job', 'job', 'log');
  const order: unknown =
    machine === 'log'
      ? value()
      : machine === 'job' && random.below(4) > 0
        ? bullmqCommand(random, EPOCH_MS + timeMs)
        : pick(...(orders[machine] as readonly (() => Order)[]))();
  const sent = random.below(10) === 0 && typeof order === 'object' && order !== null ? malformed(random, order) : order;
  return { machine, encoding: 'json', bytes: Buffer.from(JSON.stringify(sent)) };
}
