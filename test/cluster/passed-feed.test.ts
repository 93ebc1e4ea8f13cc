import assert from 'node:assert/strict';
import { once } from 'node:events';
import { Duplex } from 'node:stream';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { PassedFeed } from '../../src/http/passed-feed.js';

const FRAMES = [
  Buffer.from([0x81, 1, 120]),
  Buffer.from([0x81, 126, 0, 200, ...Buffer.alloc(200, 0x88)]),
  Buffer.from([0x89, 0]),
  Buffer.concat([Buffer.from([0x81, 127, 0, 0, 0, 0, 0, 1, 0, 0]), Buffer.alloc(65_536)]),
];

/** Returns what a client gets if the node sends these pieces and dies. */
async function received(pieces: readonly Buffer[]): Promise<Buffer> {
  const written: Buffer[] = [];
  const node = new Duplex({ read() {} });
  const client = new Duplex({
    read() {},
    write(piece, _encoding, done) {
      written.push(piece);
      done();
    },
  });
  new PassedFeed(node, client);
  for (const piece of pieces) node.push(piece);
  await nextTurn();
  node.destroy();
  await once(client, 'finish');
  return Buffer.concat(written);
}

test('a feed that is passed on ends with whole frames and 1013, wherever it breaks off', async () => {
  const all = Buffer.concat(FRAMES);
  const ends = FRAMES.map((_, at) => Buffer.concat(FRAMES.slice(0, at + 1)).length);
  for (const cut of [...Array(230).keys(), all.length - 1, all.length]) {
    const got = await received([all.subarray(0, cut >> 1), all.subarray(cut >> 1, cut)]);
    const whole = ends.findLast((end) => end <= cut) ?? 0;
    assert.ok(got.subarray(0, whole).equals(all.subarray(0, whole)), `after ${cut} bytes`);
    assert.deepEqual([got[whole], got[whole + 1], got.readUInt16BE(whole + 2)], [0x88, got.length - whole - 2, 1013]);
  }
});

test('a feed that the node has closed gets no second close frame', async () => {
  const close = Buffer.from([0x88, 2, 0x11, 0x31]);
  assert.deepEqual(await received([close]), close);
});
