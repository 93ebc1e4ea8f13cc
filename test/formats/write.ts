// Writes a store, a backup and the build of a release: `node dist/test/formats/write.js 0.2.0`. `npm run release` does this too.
import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { brotliCompressSync, gzipSync } from 'node:zlib';
import Fastify from 'fastify';
import { paxmesh } from '../../src/index.js';
import { ALONE } from '../embed/hosts.js';
import { build, KEPT_BUILD, SAMPLES } from './builds.js';
import { fill, MACHINES } from './sample.js';

const [version = ''] = process.argv.slice(2);
const sample = join(SAMPLES, version.split('.', 2).join('.'));
const directory = await mkdtemp(join(tmpdir(), 'paxmesh-format-'));
const app = Fastify();
await app.register(paxmesh, { ...ALONE, store: `embedded:${directory}`, machines: MACHINES });
await app.ready();
await app.paxmesh.whenReady();
await fill(app);
const { rawPayload: backup } = await app.inject('/v1/backup');
await app.close();

const kept = brotliCompressSync(await build());
await rm(sample, { recursive: true, force: true });
await save('backup', backup);
await writeFile(join(sample, KEPT_BUILD), kept);
for (const entry of await readdir(directory, { recursive: true, withFileTypes: true })) {
  const file = join(entry.parentPath, entry.name);
  const name = file.slice(directory.length + 1);
  // The other files only reserve space, or belong to this machine.
  if (entry.isFile() && /^(?:\d+\.|checkpoints|watermark)/.test(name))
    await save(join('store', name), await readFile(file));
}
await rm(directory, { recursive: true });

async function save(name: string, bytes: Buffer): Promise<void> {
  const file = join(sample, `${name}.gz`);
  await mkdir(dirname(file), { recursive: true });
  await writeFile(file, gzipSync(bytes, { level: 9 }));
}
