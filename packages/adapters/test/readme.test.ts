import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { watched } from '../../../test/children.js';
import { cleanEnvironment } from '../../../test/cluster/node-process.js';
import { freePort } from '../../../test/free-port.js';
import { scratchDirectory } from '../../../test/scratch.js';
import { until } from '../../../test/until.js';

test('the server in packages/adapters/README.md works as it is', async () => {
  const root = fileURLToPath(new URL('.', import.meta.resolve('#package.json')));
  const [, program = ''] =
    /```js\n(.*?)```/s.exec(readFileSync(join(root, 'packages/adapters/README.md'), 'utf8')) ?? [];
  const port = await freePort();
  const cwd = scratchDirectory();
  // Below the package, so that it finds what it imports.
  const file = join(root, `dist/instead-of-redis-${port}.mjs`);
  writeFileSync(file, program.replace('3000', `${port}, '127.0.0.1'`));
  const server = watched(spawn(process.execPath, [file], { cwd, env: cleanEnvironment(), stdio: 'inherit' }));
  after(async () => {
    const ended = once(server, 'exit');
    if (server.kill('SIGKILL')) await ended;
    rmSync(file);
  });
  const url = `http://127.0.0.1:${port}`;
  await until('the server answers', async () => (await fetch(url).catch(() => null))?.status === 200);
  const first = await fetch(url);
  // The session is stored when the answer is complete.
  await first.text();
  const cookie = first.headers.get('set-cookie')?.split(';')[0] ?? '';
  const second = await fetch(url, { headers: { cookie } });
  assert.deepEqual(await second.json(), { visits: 2, price: 42 });
  assert.equal(second.headers.get('x-ratelimit-limit'), '100');
});
