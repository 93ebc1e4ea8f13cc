// Numbers that JavaScript would round, on each way to and from a node.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { JsonNumber, Paxmesh } from '../../packages/client/src/index.js';
import { defineMachine, defineStreams } from '../../src/index.js';
import { host } from '../embed/hosts.js';

const VALUE = { id: 1234567890123456789n, price: new JsonNumber('0.1234567890123456789'), float: 2 ** 60, zero: -0 };
const JSON_TEXT = '{"id":1234567890123456789,"price":0.1234567890123456789,"float":1.152921504606847e+18,"zero":-0}';

class Secret {
  name = 'ada';
  #pin = 1;
  matches(pin: number): boolean {
    return pin === this.#pin;
  }
}

const ODD: Readonly<Record<string, unknown>> = { NaN: [Number.NaN], Secret: new Secret() };
const echo = defineMachine({
  name: 'echo',
  initial: () => ({}),
  apply: (_state, command: unknown, { append }): unknown => {
    append('echoed', VALUE);
    return ODD[String(command)] ?? command;
  },
  query: (_state, query: unknown): unknown => ODD[String(query)] ?? query,
});

const app = await host({ machines: [echo] }, { forceCloseConnections: true });
const urls = await app.listen({ port: 0, host: '127.0.0.1' });
await app.paxmesh.whenReady();

async function first<Item>(items: AsyncIterable<Item>): Promise<Item> {
  for await (const item of items) return item;
  assert.fail('there is no item');
}

function send(method: 'GET' | 'POST' | 'PUT', path: string, body = '', headers = {}) {
  return app.inject({
    method,
    url: `/v1/groups/main${path}`,
    body,
    headers: { 'content-type': 'application/json', ...headers },
  });
}

for (const [name, paxmesh] of Object.entries({ remote: new Paxmesh({ urls }), embedded: app.paxmesh })) {
  const { kv } = paxmesh;

  test(`the ${name} client keeps the numbers of a key`, async () => {
    await kv.put(name, VALUE);
    assert.equal((await send('GET', `/kv/${name}`)).body, JSON_TEXT);
    assert.deepEqual(await kv.get(name), VALUE);
    assert.deepEqual(await Promise.all([kv.get(name), paxmesh.machine('echo').read([2 ** 60])]), [VALUE, [2 ** 60]]);
    assert.deepEqual((await first(kv.list(name))).value, VALUE);
    assert.deepEqual(Object(await first(kv.watch(name))).value, VALUE);
    await kv.update(name, (value) => ({ ...value, visits: 1 }));
    assert.equal((await send('GET', `/kv/${name}`)).body, JSON_TEXT.replace('}', ',"visits":1}'));
    await kv.put(name, -0);
    assert.equal(await kv.add(name, 1), 1);
  });

  test(`the ${name} client keeps the numbers of events, also in a dead letter`, async () => {
    const events = defineStreams<typeof VALUE>(`${name}/`);
    const stream = paxmesh.stream(events.name(1));
    await stream.append(VALUE);
    assert.deepEqual((await stream.read()).values[0]?.value, VALUE);
    assert.deepEqual((await first(stream.watch())).value, VALUE);
    const { instanceId } = await paxmesh.propose(VALUE);
    assert.deepEqual((await first(paxmesh.follow({ from: instanceId, machines: ['log'] }))).values[0]?.value, VALUE);
    const [stop, handled] = [new AbortController(), [] as unknown[]];
    await paxmesh.consume(
      name,
      {
        streamPrefix: events.prefix,
        attempts: 1,
        signal: stop.signal,
        onFailure: ({ value }, _error, transaction) => transaction.put(`dead/${name}`, value),
        onError: () => stop.abort(),
      },
      (values) => {
        handled.push(...values.map(({ value }) => value));
        throw new Error('no');
      },
    );
    assert.deepEqual([handled, await kv.get(`dead/${name}`)], [[VALUE], VALUE]);
  });

  test(`a machine and the ${name} client exchange every number, and refuse the rest`, async () => {
    const machine = paxmesh.machine('echo');
    assert.deepEqual((await machine.propose([2 ** 60])).result, [2 ** 60]);
    assert.deepEqual(await first(machine.watch([2 ** 60])), [2 ** 60]);
    assert.deepEqual((await paxmesh.stream('echoed').read()).values[0]?.value, VALUE);
    const refusal = { code: 'invalid-request', outcome: 'none', message: /as a string/ };
    await assert.rejects(machine.propose(VALUE), refusal);
    await assert.rejects(machine.read(VALUE), refusal);
    for (const odd of Object.keys(ODD)) {
      const failure = { code: 'machine-failed', outcome: 'none', message: new RegExp(odd) };
      await assert.rejects(machine.propose(odd), failure);
      await assert.rejects(machine.read(odd), failure);
    }
  });
}

test('a command or a query over HTTP is refused if the machine would get a rounded number', async () => {
  const json = '{"id":1234567890123456789}';
  const answers = [
    await send('POST', '/proposals', json, { 'paxmesh-machine': 'echo' }),
    await send('GET', `/machines/echo?query=${encodeURIComponent(json)}`),
    await send('POST', '/reads', `{"machine":"echo","question":${json}}`, { 'content-type': 'application/x-ndjson' }),
  ];
  for (const { body } of answers) {
    const { code, detail } = JSON.parse(body);
    assert.equal(code, 'invalid-request');
    assert.match(detail, /send it as a string/);
  }
});
