// only in test:all
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { VERSION } from '../../src/node/version.js';
import { watched } from '../children.js';
import { scratchDirectory } from '../scratch.js';

const RELEASE = fileURLToPath(new URL('../../scripts/release.js', import.meta.url));

test('a release that failed after its first package can be repeated', async () => {
  const published = new Map([['paxmesh', VERSION]]);
  const registry = createServer(async (request, response) => {
    const name = decodeURIComponent(request.url ?? '').slice(1);
    const version = published.get(name);
    if (request.method === 'PUT') {
      for await (const _ of request);
      published.set(name, 'now');
      response.writeHead(version === undefined ? 201 : 403).end('{}');
    } else if (version === undefined) response.writeHead(404).end('{}');
    else
      response.end(
        JSON.stringify({ name, 'dist-tags': { latest: version }, versions: { [version]: { name, version } } }),
      );
  });
  await once(registry.listen(0, '127.0.0.1'), 'listening');
  const address = `127.0.0.1:${(registry.address() as AddressInfo).port}`;
  const directory = scratchDirectory();
  try {
    const userconfig = join(directory, 'npmrc');
    await writeFile(userconfig, `//${address}/:_authToken=any\ncache=${directory}\nignore-scripts=true\n`);
    const env = { ...process.env, npm_config_userconfig: userconfig };
    const args = [RELEASE, 'publish', '--registry', `http://${address}`];
    const [status] = await once(watched(spawn(process.execPath, args, { env, stdio: 'ignore' })), 'exit');
    assert.equal(status, 0);
    assert.deepEqual(
      [...published],
      [
        ['paxmesh', VERSION],
        ['@paxmesh/client', 'now'],
      ],
    );
  } finally {
    registry.close();
  }
});
