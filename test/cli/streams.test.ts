// `paxmesh streams` and `paxmesh consumers` with a real node.
// only in test:all
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { FastifyInstance } from 'fastify';
import { paxmesh } from '../cluster/command.js';
import { eventually } from '../cluster/node-process.js';
import { host } from '../embed/hosts.js';
import { exceedRetention, send } from '../main-group.js';

async function startNode() {
  /** Each of these runs before one request with the method PATCH. */
  const beforePatches: (() => Promise<void>)[] = [];
  const before = (app: FastifyInstance) =>
    app.addHook('onRequest', async ({ method }) => (method === 'PATCH' ? beforePatches.shift()?.() : undefined));
  const app = await host({}, { forceCloseConnections: true, before });
  const url = await app.listen({ port: 0, host: '127.0.0.1' });
  await app.paxmesh.whenReady();
  const run = async (line: string): Promise<string> => {
    const { status, stdout, stderr } = await paxmesh([...line.split(' '), '--url', url]);
    assert.equal(status, 0, stderr);
    return stdout;
  };
  return { url, run, beforePatches };
}

test('consumers are listed with their lag, and can be reset and deleted', async () => {
  const { url, run } = await startNode();
  await send(url, 'PUT', '/consumers/balances', { streamPrefix: 'account/' });
  await send(url, 'PUT', '/consumers?name=a%0Ab', { machines: ['log'] });
  const { instanceId } = JSON.parse(await run('streams append account/ada 1'));
  await run('consumers reset balances --from now');
  assert.deepEqual((await run('consumers')).trimEnd().split('\n'), [
    'NAME      FILTER             LAG',
    'a\\nb      machines log       0 ms',
    'balances  streams account/*  0 ms',
  ]);
  await run(`consumers reset balances --from ${instanceId}`);
  await exceedRetention(url, { keepStreams: false });
  assert.match(await run('consumers'), /^balances .* [1-9]\d* \w+ +TRIMMED.* --from next$/m);
  assert.match(await run('consumers reset balances --from next'), /^balances skips any values that were/);
  assert.doesNotMatch(await run('consumers list balances'), /TRIMMED/);
  await run('consumers delete balances');
  assert.equal(await run('consumers list b'), 'no consumers\n');
  await Promise.all(
    Array.from({ length: 150 }, (_, at) => send(url, 'PUT', `/consumers/c${at}`, { streamPrefix: '' })),
  );
  assert.equal((await run('consumers --json')).match(/^{"name"/gm)?.length, 151);
});

test('a failing value is shown with its error, and only one that has failed alone can be skipped', async () => {
  const { url, run, beforePatches } = await startNode();
  await send(url, 'PUT', '/consumers/balances', { streamPrefix: 'account/', partitions: 2 });
  // Ada is in partition 0, and Dan in partition 1.
  for (const line of ['ada 19.99', 'ada 1', 'dan 12345678901234567890']) await run(`streams append account/${line}`);
  const fail = async (partition: number): Promise<void> => {
    const { cursor } = JSON.parse(await send(url, 'GET', `/batches/balances?partition=${partition}`));
    await send(url, 'PATCH', '/consumers/balances', { cursor, error: 'not a whole\nnumber' });
  };
  await assert.rejects(run('consumers skip balances'), /balances has no failing value/);
  await fail(0);
  assert.match(await run('consumers'), /^partition 0 of balances fails in 2 values from revision 1 of account\/ada$/m);
  await assert.rejects(run('consumers skip balances'), /has not found out yet which of 2 values fails/);
  for (const partition of [0, 0, 1]) await fail(partition);
  const lines = (await run('consumers')).replace(/\d+ m?s/g, 'TIME').split('\n');
  assert.match(lines[1] ?? '', /^balances +streams account\/\* +TIME +FAILING$/);
  assert.deepEqual(lines.slice(2, 7), [
    '',
    'partition 0 of balances fails at revision 1 of account/ada',
    '  value     19.99',
    '  error     not a whole\\nnumber',
    '  attempts  2, the last one TIME ago',
  ]);
  await assert.rejects(run('consumers skip balances'), /failing in the partitions 0, 1; choose one with --partition/);
  await assert.rejects(run('consumers skip balances --partition 9'), /there is no partition 9, because the last one/);
  assert.match(await run('consumers skip balances --partition 1 --json'), /^{.*"value":12345678901234567890}\n$/);
  // A running consumer tries the value again while it's being skipped.
  beforePatches.push(() => fail(0));
  assert.match(await run('consumers skip balances'), /^balances has skipped revision 1 of account\/ada:\n{.*19.99}\n$/);
  assert.deepEqual(beforePatches, []);
  const { values } = JSON.parse(await send(url, 'GET', '/batches/balances'));
  assert.deepEqual([values.length, values[0].revision], [1, 2]);
  assert.match(
    await run('consumers reset balances --from earliest --partition 1'),
    /^partition 1 of balances continues/,
  );
  assert.equal(JSON.parse(await send(url, 'GET', '/batches/balances?partition=0')).values.length, 1);
});

test('a stream can be truncated, and can expire', async () => {
  const { url, run } = await startNode();
  for (const value of [1, 2]) await send(url, 'POST', '/streams/cart', value);
  await assert.rejects(run('streams delete cart --before='), /invalid-request/);
  await run('streams delete cart --before 2');
  assert.equal(JSON.parse(await run('streams read cart')).revision, 2);
  await run('streams append cart 3 --ttl-ms 1000');
  await eventually('the stream has expired', async () => (await run('streams list')) === '');
});

test('metadata can be appended, and is printed with its value', async () => {
  const { run } = await startNode();
  const { instanceId } = JSON.parse(await run('streams append cart 1 --metadata {"city":"Zürich😀"}'));
  assert.deepEqual(JSON.parse(await run('streams read cart')).metadata, { city: 'Zürich😀' });
  assert.match(await run(`get ${instanceId}`), /cart@1 1 \(metadata: {"city":"Zürich😀"}\)/);
  await assert.rejects(run('streams append cart 1 --metadata city=Bern'), /--metadata must be a JSON object/);
  await assert.rejects(run('streams append cart 1 --metadata {"zip":3000}'), /metadata "zip" must be a string/);
});

test('a missing option, or one for another action, is refused', async () => {
  for (const [line, message] of Object.entries({
    'streams delete cart --from 2': /--from is only for streams read/,
    'consumers --from now': /--from is only for consumers reset/,
    'consumers skip balances --partition x': /--partition must be a whole number/,
    'consumers reset balances': /needs --from/,
  })) {
    const { status, stderr } = await paxmesh([...line.split(' '), '--url', 'http://127.0.0.1:9']);
    assert.equal(status, 2);
    assert.match(stderr, message);
  }
});
