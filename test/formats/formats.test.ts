// Opens what released versions wrote. If you change a format, keep reading the one of the last release.
import assert from 'node:assert/strict';
import { mkdir, readdir, readFile, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { Readable } from 'node:stream';
import { test } from 'node:test';
import { crc32, gunzipSync } from 'node:zlib';
import { loadConfig } from '../../src/node/config/config.js';
import { restoreStore } from '../../src/node/restore-store.js';
import { PROTOCOLS } from '../../src/state/format/protocol.js';
import { createStore } from '../../src/store/open-store.js';
import { SEGMENT_HEADER_BYTES, segmentFile } from '../../src/store/segments/segment.js';
import { host } from '../embed/hosts.js';
import { scratchDirectory } from '../scratch.js';
import { SAMPLES } from './builds.js';
import { check, MACHINES } from './sample.js';

const directory = scratchDirectory();

test('leaves a store alone whose files have a later protocol', async () => {
  const folder = join(directory, 'later');
  const openAndClose = async () => {
    const store = await createStore(`embedded:${folder}`, { node: 'a' });
    await store.open().finally(() => store.close());
  };
  await openAndClose();
  const file = join(folder, segmentFile(1));
  const bytes = await readFile(file);
  bytes.writeUInt32BE(PROTOCOLS.newest + 1, 'paxmesh log\n'.length);
  bytes.writeUInt32BE(crc32(bytes.subarray(0, SEGMENT_HEADER_BYTES - 4)), SEGMENT_HEADER_BYTES - 4);
  await writeFile(file, bytes);
  const files = await readdir(folder);
  await assert.rejects(openAndClose(), /has switched to protocol .* upgrade this node/);
  assert.deepEqual(await readdir(folder), files);
  assert.ok(bytes.equals(await readFile(file)));
});

for (const release of ['0.1']) {
  test(`opens a store of version ${release}`, async () => {
    const from = join(SAMPLES, release, 'store');
    const store = join(directory, release);
    for (const name of await readdir(from, { recursive: true })) {
      if (!name.endsWith('.gz')) continue;
      const file = join(store, name.slice(0, -'.gz'.length));
      await mkdir(dirname(file), { recursive: true });
      await writeFile(file, gunzipSync(await readFile(join(from, name))));
    }
    const app = await host({ store: `embedded:${store}`, machines: MACHINES });
    await app.ready();
    await app.paxmesh.whenReady();
    await check(app);
    await app.close();
  });

  test(`restores a backup of version ${release}`, async () => {
    const store = `embedded:${join(directory, `${release}-restored`)}`;
    const config = loadConfig({ PAXMESH_NODE: 'a', PAXMESH_STORE: store });
    const backup = gunzipSync(await readFile(join(SAMPLES, release, 'backup.gz')));
    await restoreStore(config, Readable.from([backup]));
    const segment = await readFile(join(directory, `${release}-restored`, segmentFile(1)));
    assert.ok(
      segment.subarray(-512).some((byte) => byte !== 0),
      'a restore writes no zeros ahead of the log',
    );
    const app = await host({ store, machines: MACHINES });
    await app.ready();
    await app.paxmesh.whenReady();
    await check(app);
    await app.close();
  });
}
