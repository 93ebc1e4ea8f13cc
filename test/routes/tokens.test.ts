// Who may do what, when the node was given tokens.
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { after, before, describe, it } from 'node:test';
import { type ServedNode, serveNode } from './served-node.js';

const token = (name: string, role: 'read' | 'write' | 'admin') => ({
  name,
  role,
  digest: createHash('sha256').update(`${name}-secret`).digest(),
});

describe('tokens', () => {
  let served: ServedNode;
  before(async () => {
    served = await serveNode({ tokens: [token('r', 'read'), token('w', 'write'), token('a', 'admin')] });
  });
  after(() => served.app.close());

  const ask = (method: 'GET' | 'POST', url: string, authorization?: string) =>
    served.app.inject({
      method,
      url,
      ...(method === 'POST' ? { payload: '1' } : {}),
      headers: authorization === undefined ? {} : { authorization },
    });

  for (const header of [undefined, '', 'Bearer', 'Bearer nope', 'Basic r-secret', 'r-secret', 'Bearer r-secret x']) {
    it(`refuses ${header ?? 'no header'} with 401`, async () => {
      const answer = await ask('GET', '/v1/node', header);
      assert.deepEqual(
        [answer.statusCode, answer.json().code, answer.headers['www-authenticate']],
        [401, 'unauthenticated', 'Bearer'],
      );
      assert.ok(!answer.body.includes('nope'));
    });
  }

  it('health, metrics and documents need no token', async () => {
    for (const url of ['/livez', '/readyz', '/metrics', '/openapi.yaml', '/docs'])
      assert.equal((await ask('GET', url)).statusCode, 200, url);
  });

  it('a feed without a valid token is closed with 4401', async () => {
    const socket = { remoteAddress: '127.0.0.1' };
    for (const headers of [{}, { authorization: 'Bearer nope' }]) {
      const refused = await served.app.injectWS('/v1/groups/main/feed', { socket, headers } as object);
      const frames: unknown[] = [];
      refused.on('message', (frame) => frames.push(frame));
      const [code] = await once(refused, 'close');
      assert.deepEqual([code, frames], [4401, []]);
    }
    assert.equal((await ask('GET', '/v1/groups/main/feed')).statusCode, 401);
    const client = await served.app.injectWS('/v1/groups/main/feed', {
      socket,
      headers: { authorization: 'Bearer r-secret' },
    } as object);
    client.terminate();
    assert.equal((await ask('GET', '/v1/groups/main/events')).statusCode, 401);
  });

  it('a proposal carries the name of its token', async () => {
    await ask('POST', '/v1/groups/main/proposals', 'Bearer w-secret');
    assert.equal(served.options.at(-1)?.client, 'w');
  });
});
