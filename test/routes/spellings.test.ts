import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import Fastify from 'fastify';
import { canonicalUrl, pathOf } from '../../src/http/request-path.js';
import { answerTo } from '../raw-path.js';
import { serveNode } from './served-node.js';

test('pathOf names a route exactly if the router takes it', async () => {
  const app = Fastify().get('/mesh', () => 'mesh');
  await app.ready();
  const oneOf = (...texts: readonly string[]) => fc.constantFrom(...texts);
  const urls = fc.tuple(
    oneOf('', '', 'http://host', 'HTTPS://host:1', 'http://host?'),
    oneOf('/', '/', '/', '//', '*', '%2f', '/./'),
    oneOf('m', '%6d', '%6D', 'M', '%256d', '%%36d', '%6%64'),
    oneOf('esh', '%65s%68'),
    oneOf('', '', '?a=%', '#%', '#a?b', '/', ';a', '%3F', '%00', '%'),
  );
  const isRouted = (url: string) =>
    app.findRoute({ method: 'GET', url: canonicalUrl(url) })?.searchParams !== undefined;
  const agrees = (url: string) => isRouted(url) === (pathOf({ url }) === '/mesh');
  fc.assert(
    fc.property(urls, (parts) => agrees(parts.join(''))),
    { numRuns: 5000 },
  );
  for (const url of ['/%6desh', 'http://host/mesh', '/mesh#%']) assert.equal(pathOf({ url }), '/mesh');
});

test('names in the query and with slashes work however the rest of the path is spelled', async (t) => {
  const served = await serveNode();
  t.after(() => served.app.close());
  const url = `http://127.0.0.1:${await served.listen()}`;
  await served.order('kv', { op: 'put', key: 'a/b', value: 1 });
  for (const path of ['/v1/groups/main/%6bv?key=a/b', '/%761/groups/main/kv/a/b', `${url}/v1/%67roups/main/kv/a/b`])
    assert.deepEqual(await answerTo(url, path), [200, '1'], path);
});
