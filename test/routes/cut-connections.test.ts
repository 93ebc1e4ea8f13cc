// What a request has given to its caller when the connection is cut before the answer.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { afterEach, beforeEach, describe, it } from 'node:test';
import { until } from '../until.js';
import { type ServedNode, serveNode } from './served-node.js';

describe('a caller that is gone', () => {
  let app: ServedNode['app'];
  let main: ServedNode['main'];
  let url: string;
  beforeEach(async () => {
    ({ app, main } = await serveNode());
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
});
