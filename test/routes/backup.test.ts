import assert from 'node:assert/strict';
import { once } from 'node:events';
import { request } from 'node:http';
import { afterEach, beforeEach, describe, it } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import type { BackupOptions } from '../../src/engine/admin/backup.js';
import { PaxmeshError } from '../../src/engine/errors.js';
import { readTokens } from '../../src/node/config/secrets.js';
import { type ServedNode, serveNode } from './served-node.js';

describe('a backup over HTTP', () => {
  let served: ServedNode;
  let url = '';
  const start = async (...options: Parameters<typeof serveNode>) => {
    served = await serveNode(...options);
    url = `http://127.0.0.1:${await served.listen()}`;
  };
  beforeEach(() => start());
  afterEach(() => served.app.close());

  it('a backup is streamed', async () => {
    await served.commit('"a kept value"');
    const answer = await served.app.inject('/v1/backup');
    assert.equal(answer.statusCode, 200);
    assert.ok(answer.rawPayload.includes('"a kept value"'));
    assert.equal(answer.headers['content-type'], 'application/octet-stream');
    assert.equal((await served.app.inject({ method: 'HEAD', url: '/v1/backup' })).statusCode, 404);
  });

  it('a backup is only partial on request', async () => {
    const asked: unknown[] = [];
    const { backup } = served.node;
    served.node.backup = (options?: BackupOptions) => {
      asked.push(options?.isPartial === true);
      return backup.call(served.node, options);
    };
    for (const query of ['', '?partial=true']) await served.app.inject(`/v1/backup${query}`);
    assert.deepEqual(asked, [false, true]);
  });

  it('a backup is read no faster than the client takes it', async () => {
    let made = 0;
    served.node.backup = async () =>
      (async function* () {
        for (; made < 10_000; made++) yield Buffer.alloc(64 * 1024);
      })();
    const call = request(`${url}/v1/backup`).end();
    const [answer] = await once(call, 'response');
    answer.pause();
    let before = -1;
    while (before !== made) {
      before = made;
      await pause(100);
    }
    assert.ok(made < 1000, `${made} pieces were made for a reader that reads nothing`);
    call.destroy();
  });

  it('the connection is cut when the state cannot be read to its end', async () => {
    served.node.backup = async () =>
      (async function* () {
        yield Buffer.from('half');
        throw new Error('the disk says no');
      })();
    const answer = await fetch(`${url}/v1/backup`);
    assert.equal(answer.status, 200);
    await assert.rejects(answer.arrayBuffer(), 'a clean end would say that it is whole');
  });

  it('a refused backup is answered with the reason', async () => {
    served.node.backup = () => Promise.reject(new PaxmeshError('no-quorum', 'too few are there'));
    const answer = await served.app.inject('/v1/backup');
    assert.deepEqual([answer.statusCode, answer.json().code, answer.json().outcome], [503, 'no-quorum', 'none']);
  });

  it('one backup is read at a time, and the next one after it has ended or failed', async () => {
    served.node.backup = async () =>
      (async function* () {
        yield Buffer.from('first');
        await new Promise(() => {});
      })();
    const call = request(`${url}/v1/backup`).end();
    await once(call, 'response');
    const second = await served.app.inject('/v1/backup');
    assert.deepEqual([second.statusCode, second.json().code], [503, 'overloaded']);
    call.destroy();
    served.node.backup = async () => (async function* () {})();
    for (let status = 503; status !== 200; await pause(20)) status = (await served.app.inject('/v1/backup')).statusCode;
  });

  it('only administrators can read it', async () => {
    await served.app.close();
    await start({ tokens: readTokens('r:read:one,w:write:two,x:admin:three', 1) });
    const statuses = ['one', 'two', 'three'].map(async (token) => {
      const answer = await served.app.inject({ url: '/v1/backup', headers: { authorization: `Bearer ${token}` } });
      return answer.statusCode;
    });
    assert.deepEqual(await Promise.all(statuses), [403, 403, 200]);
  });
});
