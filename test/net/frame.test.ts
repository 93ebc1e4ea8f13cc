import assert from 'node:assert/strict';
import { createDecipheriv, createSecretKey } from 'node:crypto';
import { describe, test } from 'node:test';
import { crc32 } from 'node:zlib';
import fc from 'fast-check';
import { MalformedBytes } from '../../src/base/bytes.js';
import { FrameDecoder, FrameEncoder, type FrameEntry } from '../../src/net/codec/frame.js';
import { anyEntry, messagesByType, withLaterType } from './messages.js';

const NO_LIMIT = 2 ** 30;
const key = createSecretKey(Buffer.alloc(32, 'a key of this test'));
const accept: FrameEntry = {
  group: 'main',
  message: {
    type: 'accept',
    instance: 5_000_000_000,
    ballot: { round: 7, node: 'a' },
    value: { id: 'a/1', bytes: new Uint8Array([1, 2, 3]) },
    checksum: 4_000_000_000,
  },
};

function encode(entries: readonly FrameEntry[], secret: typeof key | null = null): Buffer {
  const encoder = new FrameEncoder(secret);
  for (const { group, message } of entries) assert.ok(encoder.add(group, message, NO_LIMIT));
  return encoder.finish();
}

/** A frame around a body that an attacker made: the checksum is right. */
function withChecksum(body: readonly number[], count = 1): Buffer {
  const frame = Buffer.concat([Buffer.from([0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, count, ...body]), Buffer.alloc(4)]);
  frame.writeUInt32BE(crc32(frame.subarray(0, -4)), frame.length - 4);
  return frame;
}

/** The beginning of a message of the group main. */
function head(type: number, length: number): number[] {
  return [4, ...Buffer.from('main'), type, 0, 0, 0, length];
}

describe('a frame', () => {
  for (const [type, arbitrary] of Object.entries(messagesByType)) {
    test(`${type} is decoded as it was encoded`, () => {
      fc.assert(
        fc.property(arbitrary, (message) => {
          assert.deepEqual(new FrameDecoder(null).decode(encode([{ group: 'main', message }])), [
            { group: 'main', message },
          ]);
        }),
      );
    });
  }

  test('many messages of many groups are decoded in order, with a key and without', () => {
    fc.assert(
      fc.property(fc.array(anyEntry, { maxLength: 30 }), fc.boolean(), (entries, keyed) => {
        const secret = keyed ? key : null;
        assert.deepEqual(new FrameDecoder(secret).decode(encode(entries, secret)), entries);
      }),
    );
  });

  test('a truncated frame is refused', () => {
    fc.assert(
      fc.property(fc.array(anyEntry, { minLength: 1, maxLength: 3 }), fc.boolean(), (entries, keyed) => {
        const secret = keyed ? key : null;
        const frame = encode(entries, secret);
        for (let length = 0; length < frame.length; length++) {
          assert.throws(() => new FrameDecoder(secret).decode(frame.subarray(0, length)), MalformedBytes);
        }
      }),
      { numRuns: 20 },
    );
  });

  test('a frame with a flipped byte is refused', () => {
    fc.assert(
      fc.property(
        fc.array(anyEntry, { minLength: 1, maxLength: 3 }),
        fc.integer({ min: 1, max: 255 }),
        fc.boolean(),
        (entries, flip, keyed) => {
          const secret = keyed ? key : null;
          const frame = encode(entries, secret);
          for (let at = 0; at < frame.length; at++) {
            const bad = Buffer.from(frame);
            bad[at] = (bad[at] ?? 0) ^ flip;
            assert.throws(() => new FrameDecoder(secret).decode(bad), MalformedBytes);
          }
        },
      ),
      { numRuns: 20 },
    );
  });

  test('random bytes with a valid checksum are decoded or throw MalformedBytes', () => {
    let refused = 0;
    fc.assert(
      fc.property(
        fc.uint8Array({ maxLength: 60 }),
        fc.nat(40),
        fc.integer({ min: 1, max: 200 }),
        (body, type, count) => {
          try {
            new FrameDecoder(null).decode(withChecksum([...head(type, body.length), ...body], count));
          } catch (error) {
            assert.ok(error instanceof MalformedBytes, String(error));
            refused++;
          }
        },
      ),
      { numRuns: 3000 },
    );
    assert.ok(refused > 2500);
  });

  test('an instance above 2^53 - 1 is refused', () => {
    const ask = (high: number): Buffer => withChecksum([...head(7, 8), 0, high, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff]);
    assert.deepEqual(new FrameDecoder(null).decode(ask(0x1f)), [
      { group: 'main', message: { type: 'ask', open: Number.MAX_SAFE_INTEGER } },
    ]);
    assert.throws(() => new FrameDecoder(null).decode(ask(0x20)), MalformedBytes);
  });

  test('extra bytes at the end of a message or of the frame are refused', () => {
    const fields = [0, 0, 0, 0, 0, 0, 0, 1];
    assert.equal(new FrameDecoder(null).decode(withChecksum([...head(7, 8), ...fields])).length, 1);
    for (const length of [7, 8, 9]) {
      const frame = withChecksum([...head(7, length), ...fields, 0]);
      assert.throws(() => new FrameDecoder(null).decode(frame), MalformedBytes);
    }
  });

  test('messages of a type that a later version added are skipped, and the others are decoded', () => {
    fc.assert(
      fc.property(fc.array(anyEntry, { minLength: 1, maxLength: 5 }), fc.nat(), (entries, choice) => {
        const later = choice % entries.length;
        const known = entries.filter((_, index) => index !== later);
        assert.deepEqual(new FrameDecoder(null).decode(withLaterType(encode(entries), later)), known);
      }),
    );
  });

  test('a value that claims 4 GiB is refused before anything is allocated', () => {
    const forward = [...head(16, 21), ...Array(16).fill(0)];
    assert.throws(
      () => new FrameDecoder(null).decode(withChecksum([...forward, 0xff, 0xff, 0xff, 0xff, 0x0f])),
      MalformedBytes,
    );
  });

  test('a negative or non-finite wait is refused', () => {
    for (const wait of [-1, Number.NaN, Number.POSITIVE_INFINITY]) {
      const bytes = Buffer.alloc(8);
      bytes.writeDoubleBE(wait);
      assert.throws(
        () => new FrameDecoder(null).decode(withChecksum([...head(16, 17), ...Array(8).fill(0), ...bytes, 0])),
        MalformedBytes,
      );
    }
  });

  test('a repeated frame, or one out of sequence, is refused', () => {
    const encoder = new FrameEncoder(null);
    const frames = [0, 1].map(() => {
      encoder.add(accept.group, accept.message, NO_LIMIT);
      return encoder.finish();
    });
    const decoder = new FrameDecoder(null);
    assert.throws(() => decoder.decode(frames[1] ?? Buffer.alloc(0)), MalformedBytes);
    decoder.decode(frames[0] ?? Buffer.alloc(0));
    assert.throws(() => decoder.decode(frames[0] ?? Buffer.alloc(0)), MalformedBytes);
    assert.deepEqual(decoder.decode(frames[1] ?? Buffer.alloc(0)), [accept]);
  });

  test('each frame ends with a GMAC that has its own nonce', () => {
    const encoder = new FrameEncoder(key);
    const nonces = [encoder.finish(), encoder.finish()].map((frame) => {
      const nonce = frame.subarray(0, 12);
      const decipher = createDecipheriv('aes-256-gcm', key, nonce).setAuthTag(frame.subarray(-16));
      assert.doesNotThrow(() => decipher.setAAD(frame.subarray(0, -16)).final());
      return nonce;
    });
    assert.notDeepEqual(nonces[0], nonces[1]);
  });

  test('a frame with another key, or without one, is refused', () => {
    const other = createSecretKey(Buffer.alloc(32, 'another key'));
    assert.throws(() => new FrameDecoder(key).decode(encode([accept], other)), MalformedBytes);
    assert.throws(() => new FrameDecoder(key).decode(encode([accept])), MalformedBytes);
    assert.throws(() => new FrameDecoder(null).decode(encode([accept], key)), MalformedBytes);
  });

  test('a message that would make the frame too large is left out, and the frame stays valid', () => {
    const encoder = new FrameEncoder(null);
    assert.ok(encoder.add(accept.group, accept.message, 200));
    const large = { type: 'forward', id: 1, waitMs: 5, wantsOutcomes: false, batch: new Uint8Array(150) } as const;
    assert.equal(encoder.add('other', large, 200), false);
    assert.ok(encoder.add('other', { type: 'ask', open: 3 }, 200));
    const frame = encoder.finish();
    assert.ok(frame.length <= 200);
    assert.deepEqual(new FrameDecoder(null).decode(frame), [
      accept,
      { group: 'other', message: { type: 'ask', open: 3 } },
    ]);
  });

  test('decoded values do not keep the frame in memory', () => {
    const frame = encode(Array<FrameEntry>(1000).fill(accept));
    for (const { message } of new FrameDecoder(null).decode(frame)) {
      assert.ok(message.type === 'accept' && message.value.bytes.buffer.byteLength <= 8192);
      assert.notEqual(message.value.bytes.buffer, frame.buffer);
    }
  });

  test('a number that cannot be encoded throws', () => {
    for (const open of [-1, 0.5, 2 ** 53, Number.NaN]) {
      assert.throws(() => new FrameEncoder(null).add('main', { type: 'ask', open }, NO_LIMIT), RangeError);
    }
  });
});
