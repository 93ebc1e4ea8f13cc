// Tries the rules of src/http/request-rules.ts on every operation of openapi.yaml. A new operation is included as soon as the document
// has it. If its example can't succeed on an empty cluster, these tests fail until preparations.ts says what it needs.
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { WebSocket } from 'ws';
import { EXCEPTIONS } from '../../../src/http/request-rules.js';
import { pause } from '../../cluster/node-process.js';
import { OPERATIONS, type Operation } from '../../openapi.js';
import { cleanUp, holdLock, prepare } from './preparations.js';
import { addressOf, call, effectsOf, hasParameter, open, type Site, send, sendHead, type Variant } from './site.js';

const WRITES = OPERATIONS.filter(({ method }) => method !== 'GET');
const KEYED = WRITES.filter(({ operationId }) => !(operationId in EXCEPTIONS.key));
const PROTECTED = OPERATIONS.filter(({ security }) => security?.length !== 0);
/** Short, because a node also stops waiting for a frozen one when their link is declared dead. */
const TIMEOUT_MS = 50;
/** More instances than the preparations of a wait commit. */
const AHEAD = 30;
const SECRET = 'written-after-the-removal';

/** Encodes the first letter of each segment, which the router decodes again. */
const encoded = (path: string): string =>
  path.replace(/\/([a-z])/g, (_, c: string) => `/%${c.charCodeAt(0).toString(16)}`);
const SPELLINGS: readonly ((path: string) => string)[] = [
  encoded,
  (path) => path.replace(/[a-z](?=[^/]*$)/, (c) => `%${c.charCodeAt(0).toString(16).toUpperCase()}`),
  (path) => encoded(path).replaceAll('%', '%25'),
  (path) => `/${path}`,
  (path) => `${path}/`,
  (path) => `${path};a`,
  (path) => path.toUpperCase(),
];

const named = (id: string): Operation => OPERATIONS.find(({ operationId }) => operationId === id) ?? assert.fail(id);
const isSocket = ({ responses }: Operation): boolean => '101' in responses;
const isStream = (operation: Operation): boolean =>
  isSocket(operation) || JSON.stringify(operation.responses['200'] ?? '').includes('text/event-stream');

/** Runs `check` for each operation that the site allows, after its preparation. */
async function forEach(
  site: Site,
  operations: readonly Operation[],
  check: (operation: Operation, variant: Variant) => Promise<void>,
): Promise<void> {
  for (const operation of operations) {
    const { operationId } = operation;
    try {
      const variant = await prepare(site, operation);
      const refusal = site.refusals[operationId];
      if (refusal === undefined) await check(operation, variant);
      else assert.equal((await send(site, operation, variant)).json.code, refusal);
      await cleanUp(site, operation);
    } catch (cause) {
      throw new Error(`${operationId}: ${(cause as Error).message}`, { cause });
    }
  }
}

/** Sends a request, and returns the answer with its effects. */
function sendAndListEffects(site: Site, operation: Operation, variant: Variant) {
  return effectsOf(site, () => send(site, operation, variant));
}

async function assertTakesEffect(site: Site, operation: Operation, variant: Variant): Promise<void> {
  const [{ status, headers, text }, effects] = await sendAndListEffects(site, operation, variant);
  assert.ok(status < 300, `the request was refused: ${text}`);
  assert.equal(headers.get('idempotency-replayed'), null);
  assert.notDeepEqual(effects, [], 'the request had no effect, so a repeat would prove nothing');
}

async function assertReplayed(site: Site, operation: Operation, variant: Variant): Promise<void> {
  const [{ status, headers, json, text }, effects] = await sendAndListEffects(site, operation, variant);
  assert.deepEqual(effects, []);
  assert.equal(headers.get('idempotency-replayed'), 'true', text);
  assert.ok(status < 300 || json.outcome === 'committed', text);
}

/** `test` must call `check` with a site. The last test leaves servers in any state. */
export function testRules(test: (name: string, check: (site: Site) => Promise<void>) => void): void {
  test('a late repeat has no effect, however its path is spelled', (site) =>
    forEach(site, KEYED, async (operation, variant) => {
      const key = randomUUID();
      await assertTakesEffect(site, operation, { ...variant, key });
      const parameters = { ...variant.parameters, timeoutMs: 30_000 };
      const repeat = { ...variant, parameters, key, spelling: encoded };
      // In the state that the first attempt has left, a new request might be refused, for example because the member exists.
      // A request for a consumer that exists succeeds without the log, so it isn't recognized as a repeat.
      if (operation.operationId !== 'createConsumer') await assertReplayed(site, operation, repeat);
      // In the original state, a new request would have an effect.
      await prepare(site, operation);
      await assertReplayed(site, operation, repeat);
    }));

  test('a key that was cancelled where an unknown outcome says never takes effect', (site) =>
    forEach(site, KEYED, async (operation, variant) => {
      const key = `${randomUUID()}/?#`;
      // A node that refuses an attempt doesn't know what became of the others.
      const { json: unknown } = await send(site, operation, { ...variant, key, token: 'wrong' });
      assert.equal(unknown.outcome, 'unknown');
      assert.equal((await call(site, `DELETE ${unknown.cancel}`)).json.state, 'cancelled');
      const [{ json, text }, effects] = await sendAndListEffects(site, operation, { ...variant, key });
      assert.deepEqual([json?.code, json?.outcome, effects], ['cancelled', 'none', []], text);
      await assertTakesEffect(site, operation, { ...variant, key: randomUUID() });
    }));

  test('a key that was used for another request is refused', async (site) => {
    const key = randomUUID();
    for (const group of new Set(['main', site.group]))
      await assertTakesEffect(site, named('propose'), { parameters: { group }, key, body: 'another request' });
    await forEach(site, KEYED, async (operation, variant) => {
      const [{ json, text }, effects] = await sendAndListEffects(site, operation, { ...variant, key });
      assert.deepEqual([json?.code, effects], ['idempotency-key-reused', []], text);
    });
  });

  test('requests that commit nothing ignore keys', async (site) => {
    const key = randomUUID();
    for (const group of new Set(['main', site.group])) await call(site, `DELETE /v1/groups/${group}/proposals/${key}`);
    const others = WRITES.filter((each) => !KEYED.includes(each));
    assert.deepEqual(others.map(({ operationId }) => operationId).sort(), Object.keys(EXCEPTIONS.key).sort());
    await forEach(site, others, async (operation, variant) => {
      const [{ status, text }, effects] = await sendAndListEffects(site, operation, { ...variant, key });
      assert.ok(status < 300, text);
      assert.deepEqual(
        effects.filter((each) => !each.includes('"op":"cancel"')),
        [],
      );
    });
  });

  test('no spelling of a path gets past the tokens', async (site) => {
    for (const operation of PROTECTED) {
      for (const spelling of [String, ...SPELLINGS]) {
        const { status, text } = await send(site, operation, { token: null, spelling });
        const refusals = spelling === String || spelling === encoded ? [401] : [400, 401, 404];
        assert.ok(refusals.includes(status), `${operation.method} ${spelling(operation.path)}: ${status} ${text}`);
      }
    }
    for (const operation of OPERATIONS.filter((each) => !PROTECTED.includes(each))) {
      for (const spelling of [String, ...SPELLINGS]) {
        const { text } = await send(site, operation, { token: null, spelling });
        assert.doesNotMatch(text, /tenant-/, `${spelling(operation.path)} names a group`);
      }
    }
  });

  test('a request that waits gets nothing after its token was removed', async (site) => {
    const token = await newToken(site, 'leaving');
    for (const name of ['waiting', 'idle'])
      await call(site, `PUT G/consumers/${name}`, { streamPrefix: name, from: 'now' });
    const fence = await holdLock(site);
    const later = Number((await call(site, 'GET G/kv?limit=1')).headers.get('paxmesh-instance')) + AHEAD;
    const waitsFor: Readonly<Record<string, Variant['parameters']>> = {
      listInstances: { from: later },
      getProposal: { key: 'waiting' },
      getBatch: { name: 'waiting' },
      borrowBatch: { name: 'waiting' },
      getConsumer: { name: 'idle', reached: later },
    };
    const ways: readonly (readonly [string, (operation: Operation) => Variant['parameters']])[] = [
      ['waitMs', ({ operationId }) => ({ waitMs: 60_000, ...waitsFor[operationId] })],
      ['minInstance', () => ({ minInstance: later, timeoutMs: 60_000 })],
    ];
    const answered: string[] = [];
    const waits = ways.flatMap(([name, parametersOf]) =>
      PROTECTED.filter((each) => hasParameter(each, name)).map(async (operation) => {
        const answer = await send(site, operation, { token, parameters: parametersOf(operation) ?? {} });
        answered.push(`${operation.operationId} with ${name}: ${answer.text}`);
        return `${operation.operationId} with ${name}: ${answer.status} ${answer.headers.get('etag')}`;
      }),
    );
    await pause(1000);
    assert.deepEqual(answered, [], 'these requests did not wait');
    await call(site, 'DELETE /v1/tokens?name=leaving');
    await call(site, 'POST G/streams/waiting', 1);
    // Idempotency keys belong to the name of a token.
    const successor = await newToken(site, 'leaving');
    await send(site, named('cancelProposal'), { token: successor, parameters: { key: 'waiting' } });
    await call(site, `DELETE G/locks/printer?fence=${fence}`);
    await writeEverywhere(site);
    for (let count = 0; count <= AHEAD; count++) await call(site, 'POST G/proposals', count);
    assert.deepEqual(
      (await Promise.all(waits)).filter((each) => !each.endsWith(': 401 null')),
      [],
    );
    assert.equal(
      (await call(site, 'GET G/locks/printer', undefined, 'key-not-found')).status,
      404,
      'the lock was taken',
    );
  });

  test('a request whose body arrives after its token was removed has no effect', async (site) => {
    const token = await newToken(site, 'leaving');
    const finishers = WRITES.filter(({ requestBody }) => requestBody !== undefined).map((operation) => {
      return { operationId: operation.operationId, finish: sendHead(site, operation, token) };
    });
    await pause(1000);
    await call(site, 'DELETE /v1/tokens?name=leaving');
    const [, effects] = await effectsOf(site, async () => {
      for (const { operationId, finish } of finishers) {
        const status = await finish();
        // Only the tokens of the settings can add others, which a node can tell from the headers.
        assert.ok(status === 401 || (status === 403 && operationId === 'addToken'), `${operationId}: ${status}`);
      }
    });
    assert.deepEqual(effects, []);
  });

  test('a feed or a watch gets nothing after its token was removed', async (site) => {
    const token = await newToken(site, 'leaving');
    await prepare(site, named('borrowBatch'));
    const streams = await Promise.all(PROTECTED.filter(isStream).map((each) => follow(site, each, token)));
    await call(site, 'DELETE /v1/tokens?name=leaving');
    await writeEverywhere(site, SECRET);
    for (const { operationId, received } of streams) assert.ok(!(await received).includes(SECRET), operationId);
  });

  test('a write that has removed its own token gets its answer', async (site) => {
    await call(site, 'POST /v1/groups', { name: 'own', members: ['a'] });
    const token = await newToken(site, 'own', 'own');
    const { status, text } = await send(site, named('removeGroup'), {
      token,
      parameters: { group: 'own', confirm: 'own' },
    });
    assert.equal(status, 200, text);
  });

  test('a request is answered by its deadline while servers are frozen', async (site) => {
    const operations = OPERATIONS.filter(
      (each) => hasParameter(each, 'timeoutMs') && !(each.operationId in EXCEPTIONS.deadline),
    );
    assert.deepEqual(
      WRITES.filter((each) => !hasParameter(each, 'timeoutMs')),
      [],
    );
    const variants: Variant[] = [];
    // The cluster must still have all its votes when servers are frozen.
    for (const each of operations) variants.push(each.operationId === 'readmitMember' ? {} : await prepare(site, each));
    // A node that passes requests on now knows where to send them. For the other groups, it still has to search.
    await send(site, named('getMaster'));
    const thaw = await site.freeze();
    const waiting = new Set(operations.map(({ operationId }) => operationId));
    const answers = operations.map(async (operation, at) => {
      const parameters = { ...variants[at]?.parameters, timeoutMs: TIMEOUT_MS };
      const { json, text } = await send(site, operation, { ...variants[at], parameters, key: randomUUID() });
      waiting.delete(operation.operationId);
      assert.notEqual(json?.code, 'invalid-request', `${operation.operationId}: ${text}`);
    });
    const endsAt = performance.now() + TIMEOUT_MS + site.slackMs;
    while (waiting.size > 0 && performance.now() < endsAt) await pause(10);
    const late = [...waiting];
    await thaw();
    await Promise.all(answers);
    assert.deepEqual(late, []);
  });
}

/** Fails unless each operation without `timeoutMs` begins its answer within `withinMs` while servers are frozen. */
export async function checkOwnLimits(site: Site, withinMs: number): Promise<void> {
  const operations = OPERATIONS.filter(
    (each) => !hasParameter(each, 'timeoutMs') && !isSocket(each) && !(each.operationId in EXCEPTIONS.deadline),
  );
  const thaw = await site.freeze();
  const waiting = new Set(operations.map(({ operationId }) => operationId));
  const answers = operations.map(async (operation) => {
    await (await open(site, operation)).body?.cancel();
    waiting.delete(operation.operationId);
  });
  await pause(withinMs);
  const late = [...waiting];
  await thaw();
  await Promise.all(answers);
  assert.deepEqual(late, []);
}

/** Returns an admin token that all servers know. */
async function newToken(site: Site, name: string, group?: string): Promise<string> {
  const { token } = (await call(site, 'POST /v1/tokens', { name, role: 'admin', group })).json;
  // Only a removal waits for the other servers.
  await call(site, 'POST /v1/tokens', { name: 'temporary', role: 'read' });
  await call(site, 'DELETE /v1/tokens?name=temporary');
  return token;
}

/** Commits a value to the log, a stream, a key and the machine. */
async function writeEverywhere(site: Site, value = 'a value'): Promise<void> {
  const lines = [
    { value },
    { machine: 'auction', value },
    { machine: 'kv', value: { op: 'put', key: 'stock/pear', value } },
    { machine: 'stream', value: { op: 'append', stream: 'account/ada', value } },
  ];
  const { text } = await send(site, named('sendCommands'), {
    body: lines.map((line) => JSON.stringify(line)).join('\n'),
  });
  assert.equal(text.match(/"status":201/g)?.length, lines.length, text);
}

/** Opens a stream. `received` resolves with its whole text when the node ends it. */
async function follow(site: Site, operation: Operation, token: string) {
  const { operationId } = operation;
  let text = '';
  if (isSocket(operation)) {
    const socket = new WebSocket(addressOf(site, operation), { headers: { authorization: `Bearer ${token}` } });
    socket.on('message', (message) => (text += message));
    await once(socket, 'open');
    return { operationId, received: once(socket, 'close').then(() => text) };
  }
  const response = await open(site, operation, {
    token,
    parameters: hasParameter(operation, 'watch') ? { watch: true } : {},
  });
  assert.equal(response.status, 200, operationId);
  const read = async (): Promise<void> => {
    for await (const piece of response.body ?? []) text += Buffer.from(piece);
  };
  // The node breaks the connection.
  return {
    operationId,
    received: read()
      .catch(() => undefined)
      .then(() => text),
  };
}
