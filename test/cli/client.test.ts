// What client commands send, against a server that only records it.
// only in test:all
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, type IncomingMessage, type RequestListener, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { after, before, describe, test } from 'node:test';
import type { ClusterNode, GroupStatus } from '../../src/engine/views.js';
import { FULL } from '../../src/state/system/idempotency-keys.js';
import { paxmesh } from '../cluster/command.js';
import { masterAt, member, node as nodeOf, report, storeWith } from '../health/reports.js';

/** Returns the headers of an answer as a node sends it. */
function typeOf(status: number): { readonly 'content-type': string } {
  return { 'content-type': status < 400 ? 'application/json' : 'application/problem+json; charset=utf-8' };
}

/** Returns a server whose answers come from a node. */
const nodeServer = (answer: RequestListener): Server =>
  createServer((request, response) => answer(request, response.setHeader('paxmesh-node', 'a')));

describe('a client command', () => {
  const requests: IncomingMessage[] = [];
  let answer = '{"instanceId":1,"index":0,"result":null}';
  let status = 201;
  const server = nodeServer((request, response) => {
    if (request.url === '/v1/node') return response.end('{"live":true}');
    requests.push(request);
    return request.resume().on('end', () => response.writeHead(status, typeOf(status)).end(answer));
  });
  let env: Record<string, string> = {};

  /** Returns the address of a server that ends with the tests. */
  async function addressOf(node: Server): Promise<string> {
    await once(node.listen(0, '127.0.0.1').unref(), 'listening');
    return `http://127.0.0.1:${(node.address() as AddressInfo).port}`;
  }

  /** Returns the address of a node that gives these reports, and has no consumers. */
  function nodeWith(id: string, groups: readonly GroupStatus[], nodes: readonly ClusterNode[] = []): Promise<string> {
    const answers: Readonly<Record<string, object>> = {
      '/v1/groups': { groups },
      '/v1/node': { id, url: `http://${id}`, version: '0', store: storeWith(), scrub: null },
      '/v1/cluster': { nodes, unreachableGroups: [] },
    };
    const answerTo = (url: string) => JSON.stringify(answers[url] ?? { items: [], next: null });
    return addressOf(nodeServer(({ url = '' }, response) => response.end(answerTo(url))));
  }

  before(async () => {
    server.listen(0, '127.0.0.1');
    await once(server, 'listening');
    env = { PAXMESH_URL: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, PAXMESH_TOKEN: 'hunter2' };
  });
  after(() => server.close());

  test('takes its token from the environment', async () => {
    assert.equal((await paxmesh(['propose', '1'], { env })).status, 0);
    assert.equal(requests.at(-1)?.headers.authorization, 'Bearer hunter2');
    await paxmesh(['propose', '1', '--token', 'another'], { env });
    assert.equal(requests.at(-1)?.headers.authorization, 'Bearer another');
  });

  test('sends an idempotency key with administrative changes', async () => {
    for (const words of ['members remove c', 'master release', 'groups set acme --members 3', 'tokens remove app']) {
      await paxmesh([...words.split(' '), '--json'], { env });
      assert.match(String(requests.at(-1)?.headers['idempotency-key']), /^[\da-f-]{36}$/, words);
    }
  });

  test('deletes without an idempotency key when the group has no space for one, but never adds without one', async () => {
    const problem = { status: 503, code: 'overloaded', detail: FULL, outcome: 'unknown', attemptOutcome: 'none' };
    const url = await addressOf(
      nodeServer(({ headers }, response) => {
        response.setHeader('paxmesh-name', 'mails');
        if (headers['idempotency-key'] === undefined) return response.writeHead(204).end();
        return response.writeHead(503, typeOf(503)).end(JSON.stringify(problem));
      }),
    );
    const statusOf = async (words: string) => (await paxmesh([...words.split(' '), '--url', url])).status;
    const commands = [
      'consumers delete mails',
      'consumers reset mails --from now',
      'streams delete mails',
      'propose 1',
    ];
    assert.deepEqual(await Promise.all(commands.map(statusOf)), [0, 0, 0, 1]);
  });

  test('rejects --group for a backup, which covers all groups', async () => {
    const { status: exit, stderr } = await paxmesh(['backup', '--group', 'jobs'], { env });
    assert.equal(exit, 2);
    assert.match(stderr, /^paxmesh: unknown option --group\b/);
  });

  test('starts without the packages that only a node needs', async () => {
    for (const command of ['kv', 'lock']) {
      const { stderr } = await paxmesh([command, '--help'], { env: { NODE_DEBUG: 'module' } });
      assert.match(stderr, /^MODULE /);
      assert.doesNotMatch(stderr, /node_modules\//);
    }
  });

  test('finds a node below a prefix', async () => {
    await paxmesh(['propose', '1', '--url', `${env['PAXMESH_URL']}/paxmesh/`], { env });
    assert.equal(requests.at(-1)?.url, '/paxmesh/v1/groups/main/proposals');
  });

  test('says that the address leads to an app', async () => {
    const app = createServer((_request, response) => response.end('<html></html>'));
    const { stderr } = await paxmesh(['status', '--url', await addressOf(app)]);
    assert.match(stderr, /does not come from a Paxmesh node; if its API has a prefix, add that to the address\n$/);
  });

  test('proposes with a generated idempotency key, and prints it when the outcome is unknown', async () => {
    status = 504;
    answer = '{"code":"proposal-timeout","detail":"timeoutMs passed","outcome":"unknown"}';
    const { stderr } = await paxmesh(['propose', '1'], { env });
    const key = requests.at(-1)?.headers['idempotency-key'];
    assert.match(String(key), /^[0-9a-f-]{36}$/);
    assert.equal(
      stderr,
      `paxmesh: proposal-timeout: --timeout-ms passed (outcome: unknown); to repeat it safely, add --key ${key}\n`,
    );
  });

  test('names the group that a node cannot serve', async () => {
    status = 200;
    const checks = [{ name: 'jobs/quorum', ok: false, detail: 'the group is not created yet' }];
    answer = JSON.stringify({ nodes: [{ id: 'b', reachable: true, groups: [{ group: 'jobs', checks }] }] });
    const { stderr } = await paxmesh(['status', '--wait', '1ms'], { env });
    assert.match(stderr, /not all nodes can serve: node b, group jobs: the group is not created yet\n$/);
  });

  test('shows the members of a group if one has a full disk or is copying values, and only names the other groups', async () => {
    const members = [member('c')];
    const [main, events] = [report({ members }), report({ group: 'events', members })];
    const copied = report({ group: 'shop', members: [member('c', { missingBytes: 3 * 2 ** 20 })] });
    const full = { ...main, store: { ...storeWith('the store is full'), available: false } };
    const url = await nodeWith('a', [main, events, copied], [nodeOf('c', full, events, copied)]);
    const { stdout } = await paxmesh(['status', '--url', url]);
    assert.match(stdout, /^1 group has a master and all members: events$/m);
    assert.match(stdout, / c +voter +up +http:\/\/c {2}7 {2}store full$/m);
    assert.match(stdout, / {2}7 {2}3 MB of values left to copy$/m);
    assert.match(stdout, /^warning: node c: the store is full$/m);
  });

  test('names the oldest of the streams that fill a store, in one line', async () => {
    const main = report({ heldBy: 'a\nb', keptBytes: 3 * 2 ** 20, members: [member('a')] });
    const { stdout } = await paxmesh(['status', '--url', await nodeWith('a', [main], [nodeOf('a', main)])]);
    assert.match(stdout, /: group main: streams are filling the store with 3 MB of log, and the oldest is a\\nb$/m);
  });

  test('resets a consumer with an idempotency key, so that a repeated request moves it only once', async () => {
    await paxmesh(['consumers', 'reset', 'balances', '--from', 'earliest'], { env });
    const { method, headers } = requests.at(-1) ?? {};
    assert.deepEqual([method, typeof headers?.['idempotency-key']], ['PATCH', 'string']);
  });

  test('shows the cluster as a node with a master sees it, not as one that is cut off', async () => {
    const seenBy = (id: string, master: string | null) => nodeWith(id, [report({ master: masterAt(master) })]);
    const [cutOff, other] = [await seenBy('a', null), await seenBy('b', 'b')];
    assert.match((await paxmesh(['status', '--url', `${cutOff},${other}`])).stdout, /^node b .*\n.*\n {2}master b/);
    assert.match((await paxmesh(['status', '--url', `${cutOff},${cutOff}`])).stdout, /^node a .*\n.*\n {2}no master/);
  });

  test('shows the cluster as a node with the whole log sees it, or says that the report is outdated', async () => {
    const members = [member('c', { lastChosen: 90_000 })];
    const seenBy = (id: string, applied: number) => nodeWith(id, [report({ applied, members })]);
    const [behind, other] = [await seenBy('a', 50_000), await seenBy('b', 89_999)];
    const { stdout } = await paxmesh(['status', '--url', `${behind},${other}`]);
    assert.match(stdout, /^node b /);
    assert.doesNotMatch(stdout, /OUTDATED/);
    assert.match(
      (await paxmesh(['status', '--url', behind])).stdout,
      /^ {2}OUTDATED: a lacks the last 40000 instances/m,
    );
  });

  test('says that the token is unknown when the other nodes are down', async () => {
    const refusal = '{"code":"unauthenticated","detail":"send a token","outcome":"none"}';
    const node = nodeServer((_request, response) => response.writeHead(401, typeOf(401)).end(refusal));
    const url = await addressOf(node);
    const { stderr } = await paxmesh(['status', '--url', `${url},http://127.0.0.1:1`]);
    assert.equal(stderr, 'paxmesh: unauthenticated: send a token (outcome: none)\n');
  });

  test('takes the file of a backup as an argument, or with --out', async () => {
    for (const args of [['/dev/null'], ['--out', '/dev/null']]) {
      const { stderr } = await paxmesh(['backup', ...args], { env });
      assert.equal(stderr, 'paxmesh: /dev/null is not a regular file\n');
    }
  });

  test('tries the next node when the first one did not handle the request', async () => {
    status = 503;
    answer = '{"attemptOutcome":"none","code":"no-quorum","detail":"","outcome":"unknown","status":503}';
    const before = requests.length;
    await paxmesh(['propose', '1', '--url', `${env['PAXMESH_URL']},${env['PAXMESH_URL']}`], { env });
    assert.equal(requests.slice(before).filter(({ method }) => method === 'POST').length, 2);
  });

  test('tries the next node when the first one was removed from the cluster', async () => {
    const refusal = '{"attemptOutcome":"none","code":"not-a-member","detail":"","outcome":"unknown"}';
    const removed = nodeServer(({ url: path }, response) => {
      if (path === '/v1/node') response.end('{"live":true}');
      else response.writeHead(409, typeOf(409)).end(refusal);
    }).listen(0, '127.0.0.1');
    await once(removed, 'listening');
    const url = `http://127.0.0.1:${(removed.address() as AddressInfo).port}`;
    status = 201;
    answer = '{"instanceId":1,"index":0,"result":null}';
    const { status: exit } = await paxmesh(['propose', '1', '--url', `${url},${env['PAXMESH_URL']}`], { env });
    removed.close();
    assert.equal(exit, 0);
  });

  test('does not repeat a write that may have had an effect before its node was removed', async () => {
    const before = requests.length;
    status = 409;
    answer = '{"code":"not-a-member","detail":"","outcome":"unknown"}';
    await paxmesh(['kv', 'put', 'a', '1', '--url', `${env['PAXMESH_URL']},${env['PAXMESH_URL']}`], { env });
    assert.equal(requests.slice(before).filter(({ method }) => method === 'PUT').length, 1);
  });

  test('names things in the query, and refuses an answer about something else', async () => {
    status = 200;
    answer = '{"items":[],"next":null}';
    const { stderr } = await paxmesh(['kv', 'get', './a//b'], { env });
    assert.equal(requests.at(-1)?.url, '/v1/groups/main/kv?key=.%2Fa%2F%2Fb');
    assert.match(
      stderr,
      /^paxmesh: the response to a request for \S+ does not repeat that name; a proxy changes addresses/,
    );
  });

  test('tries the next node when the first one is frozen', async () => {
    const frozen = nodeServer(() => undefined).listen(0, '127.0.0.1');
    await once(frozen, 'listening');
    const url = `http://127.0.0.1:${(frozen.address() as AddressInfo).port}`;
    status = 201;
    answer = '{"instanceId":1,"index":0,"result":null}';
    const { status: exit } = await paxmesh(['propose', '1', '--url', `${url},${env['PAXMESH_URL']}`], { env });
    frozen.closeAllConnections();
    frozen.close();
    assert.equal(exit, 0);
  });

  test('says that the outcome is unknown when the connection is lost after a write was sent', async () => {
    const dying = nodeServer(({ socket }) => socket.destroy()).listen(0, '127.0.0.1');
    await once(dying, 'listening');
    const url = `http://127.0.0.1:${(dying.address() as AddressInfo).port}`;
    const { stderr } = await paxmesh(['kv', 'put', 'a', '1', '--url', url], { env });
    dying.close();
    assert.match(stderr, /^paxmesh: cannot reach http:\S+: \w+ \(outcome: unknown\)\n$/);
  });

  test('keeps following while a proxy reports that it cannot reach its node', async () => {
    const commit = (id: number) => `data: {"type":"commit","instanceId":${id},"values":[]}\n\n`;
    const answers = [
      [200, commit(1)],
      [502, '<html>Bad Gateway</html>'],
      [404, '<html>default backend</html>'],
      [200, commit(2)],
    ] as const;
    let asked = 0;
    const proxy = nodeServer(({ url }, response) => {
      const [code, text] = url === '/v1/node' ? [200, ''] : (answers[asked++] ?? [200, 'data: {"type":"gap"}\n\n']);
      response.writeHead(code).end(text);
    }).listen(0, '127.0.0.1');
    await once(proxy, 'listening');
    const url = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
    const { stdout } = await paxmesh(['feed', '--url', url], { env });
    proxy.close();
    assert.equal(stdout, '1  \n2  \n');
  });

  test('stops following when the log belongs to another cluster', async () => {
    const requested: string[] = [];
    const replaced = nodeServer(({ url = '' }, response) => {
      if (url !== '/v1/node') requested.push(url);
      response.setHeader('paxmesh-gid', 'old');
      if (!url.includes('gid=old')) return response.end('data: {"type":"commit","instanceId":7,"values":[]}\n\n');
      const problem = {
        code: 'precondition-failed',
        status: 412,
        detail: 'another history',
        outcome: 'none',
        gid: 'new',
      };
      return response.writeHead(412, typeOf(412)).end(JSON.stringify(problem));
    }).listen(0, '127.0.0.1');
    await once(replaced, 'listening');
    const url = `http://127.0.0.1:${(replaced.address() as AddressInfo).port}`;
    const { status: exit, stderr } = await paxmesh(['feed', '--url', url], { env });
    replaced.close();
    assert.equal(requested.length, 2);
    assert.deepEqual(
      [exit, stderr.split('\n').at(-2)],
      [1, 'paxmesh: precondition-failed: another history (outcome: none)'],
    );
  });

  test('says that nothing was done unless its user has given a key before', async () => {
    status = 404;
    answer = '{"code":"group-not-found","detail":"no group x","outcome":"unknown","attemptOutcome":"none"}';
    const fresh = await paxmesh(['propose', '1'], { env });
    assert.equal(fresh.stderr, 'paxmesh: group-not-found: no group x (outcome: none)\n');
    const repeated = await paxmesh(['propose', '1', '--key', 'order-17'], { env });
    assert.match(repeated.stderr, /outcome: unknown/);
  });

  test('prints the outcome on the first line of an error that has several', async () => {
    status = 503;
    answer = '{"code":"store-unavailable","detail":"values remain\\n  group acme: no majority","outcome":"none"}';
    const { stderr } = await paxmesh(['compact'], { env });
    assert.equal(stderr, 'paxmesh: store-unavailable: values remain (outcome: none)\n  group acme: no majority\n');
  });

  test('prints each piece of advice on its own line if there are commands to copy', async () => {
    status = 503;
    const refusalOf = async (detail: string) => {
      answer = JSON.stringify({ code: 'store-unavailable', detail, outcome: 'none' });
      return (await paxmesh(['propose', '1'], { env })).stderr;
    };
    assert.equal(
      await refusalOf('the store is full; "a; b" is the oldest stream; delete it: paxmesh streams delete NAME'),
      `paxmesh: store-unavailable: the store is full (outcome: none)
  "a; b" is the oldest stream
  delete it: paxmesh streams delete NAME
`,
    );
    assert.equal(
      await refusalOf('the store is full; add space'),
      'paxmesh: store-unavailable: the store is full; add space (outcome: none)\n',
    );
  });

  test('shows the progress of a long scrub', async () => {
    let finish = (): unknown => undefined;
    const url = await addressOf(
      nodeServer(({ method }, response) => {
        if (method === 'POST') finish = () => response.end('{"node":"a","bytes":7,"repaired":[]}');
        else response.end('{"id":"a","scrub":{"current":{"progress":0.285}}}', () => setTimeout(finish, 1000));
      }),
    );
    const { stdout, stderr } = await paxmesh(['scrub', '--url', url]);
    assert.deepEqual([stderr, stdout], ['node a: 28% done\n', 'node a: read 7 bytes, no errors\n']);
  });

  test('warns that a node which has not joined yet only lists the members that it expects', async () => {
    status = 200;
    for (const gid of [null, '4845dff2616d5e47']) {
      answer = JSON.stringify({ gid, version: -1, voters: 3, members: [] });
      const { stderr } = await paxmesh(['members'], { env });
      assert.match(stderr, gid === null ? /^this node has not joined the group yet/ : /^$/);
    }
  });

  test('names options where the API names parameters and headers', async () => {
    status = 409;
    answer = '{"code":"would-lose-quorum","detail":"add ?force=true to do it","outcome":"none"}';
    const { stderr } = await paxmesh(['members', 'remove', 'b'], { env });
    assert.equal(stderr, 'paxmesh: would-lose-quorum: add --force to do it (outcome: none)\n');
  });
});
