// Stores of later releases, and backups that this build can't read completely.
import assert from 'node:assert/strict';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { test } from 'node:test';
import { crc32, gunzipSync } from 'node:zlib';
import { PROTOCOL_VARIABLE, type StoreWrite } from '../../src/engine/log-store.js';
import { variable } from '../../src/engine/offline/new-cluster.js';
import { conversionApp } from '../../src/node/conversion-app.js';
import { readableBackup } from '../../src/node/readable-backup.js';
import { storeCheck } from '../../src/node/store-check.js';
import { packBatch } from '../../src/state/format/batch.js';
import type { Command } from '../../src/state/format/command.js';
import { PROTOCOLS } from '../../src/state/format/protocol.js';
import { readSections, writeSections } from '../../src/state/format/sections.js';
import { type BackupValues, readBackup, writeBackup } from '../../src/state/snapshot/backup-format.js';
import { jsonDraft } from '../../src/state/state-machine.js';
import { createStore } from '../../src/store/open-store.js';
import { SEGMENT_HEADER_BYTES, segmentFile } from '../../src/store/segments/segment.js';
import { scratchDirectory } from '../scratch.js';
import { SAMPLES } from './builds.js';
import { contentsOf } from './converting.js';
import { unpackFiles } from './samples.js';

const NO_APP = { machines: null, allowChangedReplay: [], stateBytesMax: null };
const LATER = PROTOCOLS.newest + 1;
/** Positions in a segment's header. The second follows the store's identity, which is a UUID. */
const [FILES_PROTOCOL_AT, WRITER_PROTOCOL_AT] = [12, 73];

async function openAndClose(address: string, check = storeCheck('a', new Map([['a', address]]))): Promise<void> {
  const store = await createStore(address, { node: 'a', check });
  await store.open().finally(() => store.close());
}

/** Returns the directory of a store with these writes, whose header has this protocol at this position. */
async function laterStore(
  writes: readonly StoreWrite[],
  position = WRITER_PROTOCOL_AT,
  protocol = LATER,
): Promise<string> {
  const directory = scratchDirectory();
  const store = await createStore(`embedded:${directory}`, { node: 'a', preallocates: false });
  await store.open();
  await store.commit([{ group: 'main', writes }]);
  await store.close();
  const file = join(directory, segmentFile(1));
  const bytes = await readFile(file);
  bytes.writeUInt32BE(protocol, position);
  bytes.writeUInt32BE(crc32(bytes.subarray(0, SEGMENT_HEADER_BYTES - 4)), SEGMENT_HEADER_BYTES - 4);
  await writeFile(file, bytes);
  await writeFile(join(directory, 'lock'), 'the process of the later release');
  return directory;
}

function recordOf(protocol: number, commands: readonly Command[] = []): StoreWrite {
  const value = { id: 'a/0', bytes: packBatch(commands, 0, 0, undefined, protocol) };
  return { type: 'record', instance: 0, ballot: { round: 1, node: 'a' }, chosen: true, checksum: 0, value };
}

for (const [where, writes, position] of [
  ['files', [recordOf(1)], FILES_PROTOCOL_AT],
  ['variables', [variable(PROTOCOL_VARIABLE, { version: -1, protocol: LATER })], WRITER_PROTOCOL_AT],
  ['values', [recordOf(LATER)], WRITER_PROTOCOL_AT],
] as const) {
  test(`a store whose ${where} have a later protocol stays untouched`, async () => {
    const directory = await laterStore(writes, position);
    const before = contentsOf(directory);
    await assert.rejects(openAndClose(`embedded:${directory}`), /^StoreUnusable: the cluster has switched to protocol/);
    assert.deepEqual(contentsOf(directory), before);
  });
}

test('a store of a later release opens before the switch, and is only checked once', async (t) => {
  const address = `embedded:${await laterStore([recordOf(PROTOCOLS.newest)])}`;
  const check = t.mock.fn(storeCheck('a', new Map([['a', address]])));
  for (const _ of [1, 2]) await openAndClose(address, check);
  assert.equal(check.mock.callCount(), 1);
});

test('a store that needs a conversion stays untouched', async () => {
  const directory = scratchDirectory();
  const address = await unpackFiles('unnumbered/jobs/a', directory);
  const before = contentsOf(directory);
  await assert.rejects(openAndClose(address), /has the format before protocol 1/);
  assert.deepEqual(contentsOf(directory), before);
});

test('a store whose machines are not in rows stays untouched, although the previous release has checked it', async () => {
  const typed = { id: { origin: 'a', sequence: 0 }, machine: 'shop', ...jsonDraft(1), key: null, ifMaster: null };
  const writes = [recordOf(1, [typed]), variable(PROTOCOL_VARIABLE, { version: -1, protocol: 2 })];
  const directory = await laterStore(writes, WRITER_PROTOCOL_AT, 2);
  const [address, before] = [`embedded:${directory}`, contentsOf(directory)];
  const checkFor = (name: string) => storeCheck('a', new Map([['a', address]]), { defined: [name], file: 'app.js' });
  await assert.rejects(
    openAndClose(address, checkFor('shop')),
    /state of machine shop in protocol 1, .*; run the previous release until .*, or stop all nodes, .* --machines app.js --from/,
  );
  assert.deepEqual(contentsOf(directory), before);
  await openAndClose(address, checkFor('other'));
});

test('the command for an old store quotes its paths, and hides its passwords', async () => {
  const directory = scratchDirectory();
  const address = await unpackFiles('unnumbered/jobs/a', join(directory, "Ada's $data"));
  const quoted = `'embedded:${directory}/Ada'\\''s $data`;
  await assert.rejects(openAndClose(address), ({ message }: Error) => {
    return message.endsWith(`paxmesh convert --node a --from ${quoted}' --store ${quoted}-converted'`);
  });
  const pool = new Map([
    ['a', 'redis://ops:secret@one?name=shop'],
    ['b', 'rediss://secret@two?name=shop'],
  ]);
  await assert.rejects(openAndClose(address, storeCheck('a', pool)), ({ message }: Error) => {
    assert.equal(
      message.slice(message.indexOf('--from')),
      "--from 'a=redis://ops:PASSWORD@one?name=shop' --from 'b=rediss://PASSWORD@two?name=shop' --store 'redis://ops:PASSWORD@one?name=shop-converted,rediss://PASSWORD@two?name=shop-converted'",
    );
    return true;
  });
});

interface Change {
  /** Returns the new text of a section in a group's state, or null to leave it out. */
  readonly section?: (name: string, text: string) => string | null;
  readonly piece?: (piece: BackupValues) => BackupValues;
}

/** Reads a changed backup, whose checksums are right. */
async function readChanged(sample: string, { section = (_, text) => text, piece = (same) => same }: Change) {
  const file = gunzipSync(await readFile(join(SAMPLES, sample, 'files', 'backup.gz')));
  const { header, groups, log } = await readBackup(Readable.from([file]));
  const states: { name: string; chunks: Buffer[] }[][] = [];
  for await (const group of groups) {
    const sections = [];
    for await (const { name, chunks } of readSections(group.chunks)) {
      const text = section(name, Buffer.concat(await Readable.from(chunks).toArray()).toString('latin1'));
      if (text !== null) sections.push({ name, chunks: [Buffer.from(text, 'latin1')] });
    }
    states.push(sections);
  }
  const pieces = await Readable.from(log).map(piece).toArray();
  const written = () => states.map((sections) => writeSections(sections));
  return readableBackup(
    () => writeBackup(header, written(), Readable.from(pieces)[Symbol.asyncIterator]()),
    () => conversionApp(NO_APP),
  );
}

const withFirstValue = (bytes: Uint8Array) => (piece: BackupValues) => {
  return { ...piece, values: piece.values.with(0, { id: 'a/0', bytes }) };
};

for (const [what, change, reason] of [
  [
    'an unknown table',
    { section: (_, text) => text.replace('["kv",', '["poll",') },
    /state of group main can't be read/,
  ],
  ['other rows than it had', { section: (_, text) => text.replace('"early/user"', '"early/usee"') }, /can't be read/],
  [
    'a value that no format reads',
    { piece: withFirstValue(Uint8Array.of(1, 0, 0)) },
    /can't read \(instance \d+ of group main\)/,
  ],
  [
    'a state of the format before its log',
    { section: (_, text) => text.replace('"failures":', '"other":') },
    /needs two formats/,
  ],
] satisfies [string, Change, RegExp][]) {
  test(`a restore refuses a backup with ${what}`, () => assert.rejects(readChanged('protocol-1', change), reason));
}

test('a restore refuses a backup whose state lacks a section', async () => {
  for (const missing of ['$tokens', 'notes']) {
    const read = readChanged('protocol-1', { section: (name, text) => (name === missing ? null : text) });
    await assert.rejects(read, ({ message }: Error) => message.includes(`group main lacks ${missing}`));
  }
});
