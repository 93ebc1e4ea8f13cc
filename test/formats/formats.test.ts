// Opens the first sample. samples.test.ts opens the other samples.
// only in test:all
import assert from 'node:assert/strict';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { test } from 'node:test';
import { gunzipSync } from 'node:zlib';
import { loadConfig } from '../../src/node/config/config.js';
import { conversionApp } from '../../src/node/conversion-app.js';
import { readableBackup } from '../../src/node/readable-backup.js';
import { restoreStore } from '../../src/node/restore-store.js';
import { readBackup } from '../../src/state/snapshot/backup-format.js';
import { segmentFile } from '../../src/store/segments/segment.js';
import { host } from '../embed/hosts.js';
import { scratchDirectory } from '../scratch.js';
import { SAMPLES } from './builds.js';
import { shell } from './converting.js';
import { check, MACHINES } from './first-sample.js';
import { unpackFiles } from './samples.js';

const directory = scratchDirectory();

test('opens the store of version 0.1', async () => {
  const old = await unpackFiles('0.1/store', join(directory, '0.1'));
  const machines = join(directory, 'machines.mjs');
  await writeFile(machines, `export { MACHINES } from '${import.meta.resolve('./first-sample.js')}';`);
  const { status, stderr } = await shell(
    `paxmesh convert --node a --machines ${machines} --from ${old} --store ${old}-new`,
  );
  assert.equal(status, 0, stderr);
  await openAndCheck(`${old}-new`);
});

test('restores the backup of version 0.1', async (t) => {
  const folder = join(directory, '0.1-restored');
  const backup = gunzipSync(await readFile(join(SAMPLES, '0.1', 'backup.gz')));
  // Its keys and locks would expire if the backup were ten years old.
  const { header } = await readBackup(Readable.from([backup]));
  const clock = t.mock.method(Date, 'now', () => Date.parse(header.takenAt));
  const config = loadConfig({ PAXMESH_NODE: 'a', PAXMESH_STORE: `embedded:${folder}` });
  const { source, converted } = await readableBackup(
    () => Readable.from([backup]),
    () => conversionApp(config),
  );
  await restoreStore(config, source(), { converted });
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
