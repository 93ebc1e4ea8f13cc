// Opens the first sample, and refuses a store of a later protocol. samples.test.ts opens the other samples.
import assert from 'node:assert/strict';
import { readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { test } from 'node:test';
import { crc32, gunzipSync } from 'node:zlib';
import { loadConfig } from '../../src/node/config/config.js';
import { restoreStore } from '../../src/node/restore-store.js';
import { PROTOCOLS } from '../../src/state/format/protocol.js';
import { readBackup } from '../../src/state/snapshot/backup-format.js';
import { createStore } from '../../src/store/open-store.js';
import { SEGMENT_HEADER_BYTES, segmentFile } from '../../src/store/segments/segment.js';
import { host } from '../embed/hosts.js';
import { scratchDirectory } from '../scratch.js';
import { SAMPLES } from './builds.js';
import { check, MACHINES } from './first-sample.js';
import { unpackFiles } from './samples.js';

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

test('opens the store of version 0.1', async () => {
  await openAndCheck(await unpackFiles('0.1/store', join(directory, '0.1')));
});

test('restores the backup of version 0.1', async (t) => {
  const folder = join(directory, '0.1-restored');
  const backup = gunzipSync(await readFile(join(SAMPLES, '0.1', 'backup.gz')));
  // Its keys and locks would expire if the backup were ten years old.
  const { header } = await readBackup(Readable.from([backup]));
  const clock = t.mock.method(Date, 'now', () => Date.parse(header.takenAt));
  await restoreStore(loadConfig({ PAXMESH_NODE: 'a', PAXMESH_STORE: `embedded:${folder}` }), Readable.from([backup]));
  clock.mock.restore();
  const segment = await readFile(join(folder, segmentFile(1)));
  assert.ok(
    segment.subarray(-512).some((byte) => byte !== 0),
    'a restore writes no zeros ahead of the log',
  );
  await openAndCheck(`embedded:${folder}`);
});

async function openAndCheck(store: string): Promise<void> {
  const app = await host({ store, machines: MACHINES });
  await app.ready();
  await app.paxmesh.whenReady();
  await check(app);
  await app.close();
}
