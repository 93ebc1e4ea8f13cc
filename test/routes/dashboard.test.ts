import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { after, before, describe, it } from 'node:test';
import { type ServedNode, serveNode } from './served-node.js';

describe('the files of the dashboard', () => {
  let served: ServedNode;
  before(async () => {
    served = await serveNode({ dashboard: true, tokens: [{ name: 'r', role: 'read', digest: digest('secret') }] });
  });
  after(() => served.app.close());

  const get = (url: string, headers = {}) => served.app.inject({ url, headers });

  it('are served without a token, with a policy that allows no other server and no inline script', async () => {
    const page = await get('/');
    assert.equal(page.statusCode, 200);
    const policy = String(page.headers['content-security-policy']);
    assert.match(policy, /^default-src 'none'; script-src 'self' 'sha256-[^']+';/);
    assert.match(policy, /require-trusted-types-for 'script'/);
    const files = [...page.body.matchAll(/"\.\/(dashboard\/[^"]*[^"/])"/g)].map(([, file]) => `/${file}`);
    assert.ok(files.length > 8);
    for (const file of files) assert.equal((await get(file)).statusCode, 200, file);
  });

  it('are cached by the browser', async () => {
    const { headers } = await get('/dashboard/style.css');
    const again = await get('/dashboard/style.css', { 'if-none-match': headers.etag });
    assert.deepEqual([again.statusCode, again.body], [304, '']);
  });

  it('do not include any other file', async () => {
    for (const path of ['../package.json', '%2e%2e/package.json', 'lib/ws.js', 'client/..%2fapp.js', 'main.ts', 'x.js'])
      assert.equal((await get(`/dashboard/${path}`)).statusCode, 404, path);
  });
});

describe('the data of the dashboard', () => {
  let served: ServedNode;
  before(async () => {
    const tokens = [
      { name: 'r', role: 'read' as const, digest: digest('look') },
      { name: 'a', role: 'admin' as const, digest: digest('do') },
    ];
    served = await serveNode({ tokens });
  });
  after(() => served.app.close());

  const get = (url: string, token: string) => served.app.inject({ url, headers: { authorization: `Bearer ${token}` } });

  it('includes the role of the token and all nodes', async () => {
    const { role, nodes } = (await get('/v1/cluster', 'look')).json();
    assert.equal(role, 'read');
    assert.deepEqual([nodes[0].id, nodes[0].reachable, nodes[0].groups[0].group], ['a', true, 'main']);
    assert.equal((await get('/v1/cluster', 'do')).json().role, 'admin');
  });

  it('includes the messages of the protocol for administrators only', async () => {
    assert.equal((await get('/v1/groups/main/trace', 'look')).statusCode, 403);
  });
});

function digest(token: string): Buffer {
  return createHash('sha256').update(token).digest();
}
