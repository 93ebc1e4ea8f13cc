// Reads and writes the files of samples. README.md describes their layout.
import { createHash } from 'node:crypto';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { appendFile, cp, mkdir, readFile, symlink, writeFile } from 'node:fs/promises';
import { dirname, join, relative } from 'node:path';
import { brotliDecompressSync, gunzipSync, gzipSync } from 'node:zlib';
import { Redis } from 'ioredis';
import { KEPT_BUILD, ROOT, SAMPLES } from './builds.js';

/** Has a line for each file of each sample, in the format of `sha256sum`, with the oldest sample first. */
export const MANIFEST = join(SAMPLES, 'samples.sha256');
/** The other files of a store only reserve space, or belong to one machine. */
const STORE_FILE = /^(?:\d+\.|checkpoints|watermark)/;

/** Returns the names of the samples, oldest first. */
export function samples(): readonly string[] {
  return [...new Set(manifest().map((line) => line.split(/ {2}|\//)[1] ?? ''))];
}

/** Returns the samples that have recorded answers in today's API. */
export function numberedSamples(): readonly string[] {
  return samples().filter((name) => name.startsWith('protocol-'));
}

/** Returns the nodes that have a store in a part of a sample, such as `protocol-1/files`. */
export function nodesOf(part: string): readonly string[] {
  return readdirSync(join(SAMPLES, part)).flatMap((name) => /^([a-z])(?:\.json\.gz)?$/.exec(name)?.[1] ?? []);
}

export function manifest(): readonly string[] {
  return readFileSync(MANIFEST, 'utf8').split('\n').filter(Boolean);
}

/** Returns the lines of the manifest for the files that a sample has now. */
export function hashesOf(sample: string): readonly string[] {
  return filesIn(join(SAMPLES, sample)).map((name) => {
    const hash = createHash('sha256').update(readFileSync(join(SAMPLES, sample, name)));
    return `${hash.digest('hex')}  ${sample}/${name}`;
  });
}

export function hasSample(sample: string): boolean {
  return samples().includes(sample) || existsSync(join(SAMPLES, sample));
}

/** Copies a finished sample from `folder` into the repository. */
export async function addSample(sample: string, folder: string): Promise<void> {
  if (hasSample(sample)) throw new Error(`the sample ${sample} exists`);
  await cp(folder, join(SAMPLES, sample), { recursive: true });
  await appendFile(MANIFEST, `${hashesOf(sample).join('\n')}\n`);
}

/** Returns the path of the sample's module for PAXMESH_MACHINES. */
export function machinesOf(sample: string): string {
  return join(SAMPLES, sample, 'machines.mjs');
}

/** Writes the build that wrote the sample into `directory`, and returns its path, which runs like the command `paxmesh`. */
export async function unpackBuild(sample: string, directory: string): Promise<string> {
  const [file, packages] = [join(directory, `${sample}.mjs`), join(directory, 'node_modules')];
  if (!existsSync(packages)) await symlink(join(ROOT, 'node_modules'), packages);
  await writeFile(file, brotliDecompressSync(await readFile(join(SAMPLES, sample, KEPT_BUILD))));
  return file;
}

/** Writes a backup, such as that of `protocol-1/files`, to `file`. */
export async function unpackBackup(part: string, file: string): Promise<string> {
  await writeFile(file, gunzipSync(await readFile(join(SAMPLES, part, 'backup.gz'))));
  return file;
}

/** Writes a store, such as `protocol-1/files/a`, into `directory`, and returns its value for PAXMESH_STORE. */
export async function unpackFiles(store: string, directory: string): Promise<string> {
  for (const name of filesIn(join(SAMPLES, store))) {
    const file = join(directory, name.slice(0, -'.gz'.length));
    await mkdir(dirname(file), { recursive: true });
    await writeFile(file, gunzipSync(await readFile(join(SAMPLES, store, name))));
  }
  return `embedded:${directory}`;
}

/**
 * Loads a store, such as `protocol-1/redis/a`, into the Redis at `url`, and returns that. The store records where it and its
 * members were, which tests can't reproduce, so it's told its new place and forgets the members' addresses.
 */
export async function unpackRedis(store: string, url: string): Promise<string> {
  const commands: string[][] = JSON.parse(gunzipSync(await readFile(join(SAMPLES, `${store}.json.gz`))).toString());
  await withRedis(url, async (redis) => {
    for (const [name = '', ...args] of commands)
      await redis.call(name, ...args.map((arg) => Buffer.from(arg, 'latin1')));
    const [, record = ''] = commands.find(([, key]) => key?.endsWith('}:store')) ?? [];
    await redis.hset(record, { place: url, addresses: '' });
    // A sample is a copy of the memory, and only a restart from the append-only file loads this field.
    await redis.hsetnx(record, 'writes-here', String(await redis.hget(record, 'writes')));
  });
  return url;
}

/** Saves the store of a stopped node as `path`, from where `unpackFiles` or `unpackRedis` reads it. */
export async function packStore(store: string, node: string, path: string): Promise<void> {
  if (store.startsWith('redis:')) {
    const commands = await withRedis(store, (redis) => commandsOf(redis, node));
    return saveCompressed(`${path}.json`, Buffer.from(JSON.stringify(commands)));
  }
  const directory = store.slice('embedded:'.length);
  for (const name of filesIn(directory).filter((each) => STORE_FILE.test(each)))
    await saveCompressed(join(path, name), await readFile(join(directory, name)));
}

export async function saveCompressed(path: string, bytes: Uint8Array): Promise<void> {
  await mkdir(dirname(path), { recursive: true });
  await writeFile(`${path}.gz`, gzipSync(bytes, { level: 9 }));
}

/** Returns the commands that recreate a node's keys and its function. Unlike DUMP, they work in every version of Redis. */
async function commandsOf(redis: Redis, node: string): Promise<readonly string[][]> {
  const read = async (name: string, ...args: string[]): Promise<string[]> =>
    [await redis.callBuffer(name, ...args)].flat(4).map((word) => (word as Buffer | null)?.toString('latin1') ?? '');
  const library = await read('FUNCTION', 'LIST', 'LIBRARYNAME', `paxmesh_*_NODE_${node}_DB_0`, 'WITHCODE');
  const commands = [['FUNCTION', 'LOAD', library.at(-1) ?? '']];
  for (const key of (await redis.keys(`paxmesh:{*/${node}}:*`)).sort()) {
    const type = await redis.type(key);
    if (type === 'string') commands.push(['SET', key, ...(await read('GET', key))]);
    else if (type === 'hash') commands.push(['HSET', key, ...(await read('HGETALL', key))]);
    else if (type !== 'stream') throw new Error(`the key ${key} has the type ${type}, which samples can't hold yet`);
    else
      for (const [id] of await redis.xrange(key, '-', '+'))
        commands.push(['XADD', key, ...(await read('XRANGE', key, id, id))]);
  }
  return commands;
}

async function withRedis<T>(url: string, work: (redis: Redis) => Promise<T>): Promise<T> {
  const redis = new Redis(url, { protocol: 2 });
  try {
    return await work(redis);
  } finally {
    redis.disconnect();
  }
}

function filesIn(directory: string): readonly string[] {
  const files = readdirSync(directory, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile());
  return files.map(({ parentPath, name }) => relative(directory, join(parentPath, name))).sort();
}
