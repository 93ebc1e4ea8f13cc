// The files of the image start a cluster on their own: in a read-only root directory, as another user.
// only in test:all
// needs: root
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { before, test } from 'node:test';
import { watched } from '../children.js';
import { eventually } from '../cluster/node-process.js';
import { freePorts } from '../free-port.js';
import { ImageRoot, OTHER_USER } from './image-root.js';

let image: ImageRoot;
before(() => {
  image = new ImageRoot();
});

test('three nodes start from the image in a read-only root as another user, and commit a value', async () => {
  const first = await freePorts(3);
  const urls = ['a', 'b', 'c'].map((id, index) => [id, `http://127.0.0.1:${first + index}`] as const);
  const PAXMESH_MEMBERS = urls.map((entry) => entry.join('=')).join();
  const children = urls.map(([id, url]) => {
    const settings = {
      PAXMESH_NODE: id,
      PAXMESH_LISTEN: new URL(url).host,
      PAXMESH_MEMBERS,
      PAXMESH_CLUSTER_SECRET: 'shared-by-all-containers',
      PAXMESH_TOKENS: 'app:write:for-this-test',
    };
    const { argv, env } = image.command(join(image.directory, `data-${id}`), settings);
    return watched(spawn(argv[0] ?? '', argv.slice(1), { env, stdio: ['ignore', 'ignore', 'inherit'] }));
  });
  const ends = children.map((child) => once(child, 'exit'));
  try {
    for (const [index, [id, url]] of urls.entries()) {
      await eventually(`${id} is ready`, async () => {
        assert.equal(children[index]?.exitCode, null, `${id} has ended`);
        return (await fetch(`${url}/readyz`).catch(() => null))?.ok === true;
      });
    }
    const [, url] = urls[2] ?? [];
    const headers = { authorization: 'Bearer for-this-test' };
    const answer = await fetch(`${url}/v1/groups/main/proposals`, { method: 'POST', headers, body: 'hello' });
    assert.equal(answer.status, 201);
    for (const { pid } of children) {
      assert.match(readFileSync(`/proc/${pid}/status`, 'utf8'), new RegExp(`^Uid:\\t${OTHER_USER}\\t`, 'm'));
      assert.match(readFileSync(`/proc/${pid}/mountinfo`, 'utf8'), / \/ ro,/);
    }
  } finally {
    for (const child of children) child.kill('SIGKILL');
    await Promise.all(ends);
  }
});

test('the image contains nothing that was compiled for one architecture', () => {
  const files = readdirSync(join(image.directory, 'app'), { recursive: true, encoding: 'utf8' });
  assert.ok(files.includes('bin/paxmesh.js'));
  assert.deepEqual(
    files.filter((file) => /\.(node|so|dylib|dll|exe)$/.test(file)),
    [],
  );
});
