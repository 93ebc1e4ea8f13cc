// Requests about members and master, and their errors.
import assert from 'node:assert/strict';
import { after, before, beforeEach, describe, it } from 'node:test';
import { PaxmeshError } from '../../src/engine/errors.js';
import type { MasterView, MembersView } from '../../src/engine/views.js';
import { type ServedNode, serveNode } from './served-node.js';

const G = '/v1/groups/main';
const D = { id: 'd', url: 'http://127.0.0.1:7004' };

type Method = 'GET' | 'POST' | 'PATCH' | 'DELETE' | 'PUT';

describe('requests about members and master', () => {
  let served: ServedNode;
  before(async () => {
    served = await serveNode();
  });
  beforeEach(() => served.renew());
  after(() => served.app.close());

  const ask = (method: Method, url: string, body?: unknown, headers: Record<string, string> = {}) =>
    served.app.inject({
      method,
      url: `${G}${url}`,
      headers: { ...(body === undefined ? {} : { 'content-type': 'application/json' }), ...headers },
      ...(body === undefined ? {} : { payload: typeof body === 'string' ? body : JSON.stringify(body) }),
    });

  const refused = async (asked: ReturnType<typeof ask>, status: number, code: string) => {
    const answer = await asked;
    assert.deepEqual([answer.statusCode, answer.json().code], [status, code], answer.body);
    assert.match(String(answer.headers['content-type']), /^application\/problem\+json/);
    assert.ok(served.isUnchanged);
  };

  it('a misspelled field is refused with the right name', async () => {
    const { statusCode, body } = await ask('POST', '/members', { ...D, rol: 'observer' });
    assert.equal(statusCode, 400);
    assert.equal(JSON.parse(body).detail, 'unknown field rol (did you mean role?); known are id, url, role');
  });

  it('each change takes effect, and is answered like GET members', async () => {
    const change = async (method: Method, url: string, body: unknown, status = 200) => {
      const answer = await ask(method, url, body);
      assert.equal(answer.statusCode, status, answer.body);
      const view = await ask('GET', '/members');
      const { version, voters, members } = view.json() as MembersView;
      // The log can grow between the two requests, for example when the master renews its lease.
      const withoutProgress = (text: string) => JSON.parse(text, (key, value) => (key === 'lastChosen' ? 0 : value));
      assert.deepEqual(withoutProgress(answer.body), withoutProgress(view.body));
      assert.deepEqual([answer.headers['etag'], view.headers['etag']], [`"${version}"`, `"${version}"`]);
      const instance = Number(answer.headers['paxmesh-instance']);
      assert.ok(version <= instance && instance <= Number(view.headers['paxmesh-instance']));
      return [voters, ...members.slice(1).map(({ id, url, role }) => `${id} ${url} ${role}`)];
    };
    const observer = { ...D, role: 'observer' };
    assert.deepEqual(await change('POST', '/members', observer, 201), [3, `d ${D.url} observer`]);
    assert.deepEqual(await change('PATCH', '/members/d', { url: 'http://D.test:80/' }), [
      3,
      'd http://d.test observer',
    ]);
    assert.deepEqual(await change('PATCH', '/members', { voters: 5 }), [5, 'd http://d.test observer']);
    assert.deepEqual(await change('DELETE', '/members/d', undefined), [5]);
  });

  // These only succeed with the help of other nodes.
  for (const [method, url, body, status, name, args] of [
    ['POST', '/members', D, 201, 'add', [D]],
    ['PATCH', '/members/b', { role: 'observer' }, 200, 'update', ['b', { role: 'observer', url: undefined }]],
    ['POST', '/members/b/replace', D, 200, 'replace', ['b', D]],
    ['POST', '/members/b/readmit', undefined, 200, 'readmit', ['b']],
  ] as const) {
    it(`${method} ${url} reaches the group, and is answered like GET members`, async (t) => {
      const { members } = served.main;
      const { mock } = t.mock.method(members, name, async () => members.list());
      const answer = await ask(method, url, body);
      assert.deepEqual([answer.statusCode, answer.json()], [status, (await ask('GET', '/members')).json()]);
      assert.deepEqual(mock.calls[0]?.arguments.slice(0, -1), args);
    });
  }

  it('a change only takes effect if If-Match names the current membership', async () => {
    const { etag = '' } = (await ask('GET', '/members')).headers;
    const resize = (voters: number, tag: string) => ask('PATCH', '/members', { voters }, { 'if-match': tag });
    await refused(resize(5, '"17"'), 412, 'precondition-failed');
    assert.equal((await resize(5, etag)).statusCode, 200);
    assert.equal((await resize(7, etag)).statusCode, 412);
    assert.equal((await resize(3, '*')).statusCode, 200);
  });

  it('force is passed on', async (t) => {
    const remove = t.mock.method(served.main.members, 'remove');
    for (const query of ['force=true', 'force=false']) await ask('DELETE', `/members/b?${query}`);
    assert.deepEqual(
      remove.mock.calls.map(({ arguments: [, options] }) => options?.force),
      [true, false],
    );
  });

  for (const tag of ['17', '"17', 'W/"17"', '"1", "2"', '', '**', '"1" ', "'1'"].filter(
    (each) => each.trim() === each,
  )) {
    it(`If-Match: ${tag || '(empty)'} is refused as malformed`, () =>
      refused(ask('DELETE', '/members/b', undefined, { 'if-match': tag }), 400, 'invalid-request'));
  }

  for (const tag of ['"abc"', '"01"', '"-1"', '""', '"99999999999999999999"']) {
    it(`If-Match: ${tag} matches no membership`, () =>
      refused(ask('DELETE', '/members/b', undefined, { 'if-match': tag }), 412, 'precondition-failed'));
  }

  for (const body of [
    undefined,
    '',
    '{',
    'null',
    '[]',
    '"d"',
    ...[
      '',
      'd:7004',
      '127.0.0.1:7004',
      'ftp://d:7004',
      'ws://d:7004',
      'http://',
      'http://d:7004/path',
      'http://d:7004/?x=1',
      'http://d:7004/#x',
      'http://user:word@d:7004',
      'http://user@d:7004',
      'http://d:70040',
      'file:///etc/passwd',
      'javascript:1',
      `http://${'d'.repeat(600)}:7004`,
      7004,
      null,
    ].map((url) => ({ ...D, url })),
  ]) {
    it(`adding ${JSON.stringify(body) ?? 'nothing'} is refused`, async () => {
      await refused(ask('POST', '/members', body), 400, 'invalid-request');
      const answer = await ask('POST', '/members', body);
      assert.doesNotMatch(answer.body, /user/);
    });
  }

  it('a request without a body may have any Content-Type', async () => {
    for (const type of ['application/json', 'application/x-www-form-urlencoded']) {
      const headers = { 'content-type': type };
      const answers = [
        await served.app.inject({ method: 'DELETE', url: `${G}/members/b`, headers, payload: '' }),
        await served.app.inject({ method: 'POST', url: `${G}/members/b/readmit`, headers, payload: '' }),
        await served.app.inject({ method: 'DELETE', url: `${G}/master`, headers, payload: '' }),
      ];
      assert.deepEqual(
        answers.map((answer) => answer.json().code ?? answer.statusCode),
        ['member-not-found', 'member-not-found', 200],
      );
    }
  });

  it('bodies are small, uncompressed JSON', async () => {
    await refused(ask('POST', '/members', 'id=d', { 'content-type': 'text/plain' }), 415, 'unsupported-encoding');
    await refused(ask('POST', '/members', D, { 'content-encoding': 'gzip' }), 415, 'unsupported-encoding');
    await refused(ask('POST', '/members', { ...D, pad: 'x'.repeat(20_000) }), 413, 'value-too-large');
  });

  for (const [code, status] of [
    ['member-exists', 409],
    ['member-not-found', 404],
    ['no-change', 409],
    ['would-lose-quorum', 409],
    ['not-caught-up', 409],
    ['not-a-member', 409],
    ['precondition-failed', 412],
    ['no-quorum', 503],
    ['proposal-timeout', 504],
  ] as const) {
    it(`${code} is answered with ${status}`, async (t) => {
      const fail = () => Promise.reject(new PaxmeshError(code, 'because'));
      t.mock.method(served.main.members, 'add', fail);
      t.mock.method(served.main.master, 'transfer', fail);
      await refused(ask('POST', '/members', D), status, code);
      await refused(ask('POST', '/master/transfer', { to: 'b' }), status, code);
      assert.equal((await ask('POST', '/members', D)).json().detail, 'because');
    });
  }

  it('requests about the master take effect, and are answered with its view', async () => {
    const view = async (...request: Parameters<typeof ask>) => {
      const answer = await ask(...request);
      assert.equal(answer.statusCode, 200, answer.body);
      assert.deepEqual(Object.keys(answer.json()), Object.keys(served.main.master.view()));
      return answer.json() as MasterView;
    };
    assert.equal((await view('PUT', '/master/lease', { leaseMs: 60_000 })).leaseMs, 60_000);
    assert.equal((await view('POST', '/master/transfer', { to: 'a' })).node, 'a');
    assert.equal((await view('DELETE', '/master')).node, null);
  });

  it('the preferred master can be set, shown and removed', async () => {
    for (const node of ['a', null]) {
      const put = await ask('PUT', '/master/preferred', { node });
      assert.deepEqual([put.statusCode, put.json()], [200, { node }]);
      assert.deepEqual((await ask('GET', '/master/preferred')).json(), { node });
    }
  });

  it('an unknown group is answered with 404', async () => {
    const answer = await served.app.inject({ method: 'DELETE', url: '/v1/groups/nowhere/members/b' });
    assert.deepEqual([answer.statusCode, answer.json().code], [404, 'group-not-found']);
  });
});
