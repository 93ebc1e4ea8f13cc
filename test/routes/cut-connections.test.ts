// What a request has given to its caller when the connection is cut before the answer.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { afterEach, beforeEach, describe, it } from 'node:test';
import { WAITING_SHARE } from '../../src/engine/limits.js';
import { until } from '../until.js';
import { type ServedNode, serveNode } from './served-node.js';

const MEMORY_FOR_ANSWERS = 1_000_000;

describe('a caller that is gone', () => {
  let app: ServedNode['app'];
  let main: ServedNode['main'];
  let url: string;
  beforeEach(async () => {
    ({ app, main } = await serveNode({ memory: { bytes: MEMORY_FOR_ANSWERS / WAITING_SHARE } }));
    url = `${await app.listen({ port: 0, host: '127.0.0.1' })}/v1/groups/main`;
  });
  afterEach(() => app.close());

  const send = (method: string, path: string, body: object, init: RequestInit = {}) => {
    const headers = { 'content-type': 'application/json', ...init.headers };
    return fetch(url + path, { ...init, method, headers, body: JSON.stringify(body) });
  };

  /** Cuts the connection after the command was applied, and before its answer. */
  const cut = async (method: string, path: string, body: object) => {
    const caller = new AbortController();
    const connected = once(app.server, 'connection');
    const submit = main.proposals.submit;
    main.proposals.submit = async (...args) => {
      main.proposals.submit = submit;
      const committed = await submit(...args);
      const [socket] = await connected;
      caller.abort();
      await new Promise((resolve) => socket.once('close', resolve));
      return committed;
    };
    await assert.rejects(send(method, path, body, { signal: caller.signal }), { name: 'AbortError' });
  };
  it('keeps no lock', async () => {
    await cut('PUT', '/locks?name=l', { owner: 'a', ttlMs: 60_000 });
    await until('the lock is free', async () => (await fetch(`${url}/locks?name=l`)).status === 404);
  });

  it('keeps none of the memory that its answer would have needed', async () => {
    const value = 'x'.repeat(90_000);
    const { instanceId } = await main.proposals.submit({ machine: 'log', encoding: 'utf8', bytes: Buffer.from(value) });
    const { log } = main;
    const instance = log.instance.bind(log);
    for (let bytes = 0; bytes <= MEMORY_FOR_ANSWERS; bytes += value.length) {
      const requested = once(app.server, 'request');
      log.instance = async (id) => {
        const [, response] = await requested;
        await once(response.destroy(), 'close');
        return instance(id);
      };
      await assert.rejects(fetch(`${url}/instances/${instanceId}`), { message: 'fetch failed' });
    }
    log.instance = instance;
    assert.equal((await fetch(`${url}/instances/${instanceId}`)).status, 200);
  });
});
