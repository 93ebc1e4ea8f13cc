// The wire format between nodes. A frame is one WebSocket message on an open link. It contains the messages of many groups, so that
// one turn of the event loop usually costs one write and one MAC per peer. messages.ts has the format of each message.
//
//   sequence u53 | count u32 | (group, message) × count | mac, or crc32 if the link has no key
//
// The invariants, and what goes wrong without them:
//
// 1. The MAC or CRC covers every byte before it, and is checked before anything is parsed. Otherwise a damaged or forged byte
//    could become a vote.
// 2. Frames are numbered consecutively in each direction. Otherwise an on-path attacker could replay, drop or reorder frames
//    whose MACs are valid. The number is also a part of the MAC's nonce (`macOf`).
// 3. A frame is decoded completely before any of its messages is delivered, or else throws MalformedBytes, which ends the link.
//    Only messages of unknown types are skipped, because a later release might have added them.
import { createCipheriv, type KeyObject, timingSafeEqual } from 'node:crypto';
import { crc32 } from 'node:zlib';
import { ByteReader, ByteWriter, MalformedBytes } from '../../base/bytes.js';
import type { GroupId } from '../../core/ids.js';
import { type MeshMessage, NAME_BYTES_MAX, readMessage, writeMessage } from './messages.js';

const COUNT_AT = 8;
const HEAD_BYTES = 12;
const CRC_BYTES = 4;
const MAC_BYTES = 16;

export interface FrameEntry {
  readonly group: GroupId;
  readonly message: MeshMessage;
}

/** Makes the frames of one direction of one link, in sequence. */
export class FrameEncoder {
  readonly #key: KeyObject | null;
  readonly #writer = new ByteWriter();
  #sequence = 0;
  #count = 0;

  constructor(key: KeyObject | null) {
    this.#key = key;
  }

  /** Messages in the frame that is being made. */
  get count(): number {
    return this.#count;
  }

  /** Upper bound for the size of the frame if it is finished now. */
  get length(): number {
    return this.#count === 0 ? 0 : this.#writer.length + MAC_BYTES;
  }

  /** Adds the pair, or adds nothing and returns false when the frame would take more than `bytesMax`. */
  add(group: GroupId, message: MeshMessage, bytesMax: number): boolean {
    const writer = this.#writer;
    if (this.#count === 0) this.#begin();
    const mark = writer.length;
    writer.string(group);
    writeMessage(writer, message);
    if (writer.length + MAC_BYTES > bytesMax) {
      writer.truncate(mark);
      return false;
    }
    this.#count++;
    return true;
  }

  /** Returns the finished frame, and starts the next one. */
  finish(): Buffer {
    const writer = this.#writer;
    if (this.#count === 0) this.#begin();
    writer.patch32(COUNT_AT, this.#count);
    if (this.#key === null) writer.u32(crc32(writer.view()));
    else writer.raw(macOf(this.#key, writer.view()));
    this.#count = 0;
    this.#sequence++;
    return writer.take();
  }

  #begin(): void {
    this.#writer.truncate(0);
    this.#writer.u53(this.#sequence);
    this.#writer.u32(0);
  }
}

/** Reads the frames of one direction of one link; each must be the next in sequence. */
export class FrameDecoder {
  readonly #key: KeyObject | null;
  #sequence = 0;

  constructor(key: KeyObject | null) {
    this.#key = key;
  }

  decode(frame: Buffer): FrameEntry[] {
    const end = frame.length - (this.#key === null ? CRC_BYTES : MAC_BYTES);
    if (end < HEAD_BYTES) throw new MalformedBytes('cut short');
    if (this.#key === null) {
      if (crc32(frame.subarray(0, end)) !== frame.readUInt32BE(end))
        throw new MalformedBytes('checksum does not match');
    } else if (!timingSafeEqual(macOf(this.#key, frame.subarray(0, end)), frame.subarray(end))) {
      throw new MalformedBytes('not from the peer of the handshake');
    }

    const reader = new ByteReader(frame, 0, end);
    const sequence = reader.u53();
    if (sequence !== this.#sequence) throw new MalformedBytes(`frame ${sequence} came when ${this.#sequence} was due`);
    const entries: FrameEntry[] = [];
    for (let left = reader.u32(); left > 0; left--) {
      const group = reader.shortString(NAME_BYTES_MAX);
      const message = readMessage(reader);
      if (message !== null) entries.push({ group, message });
    }
    reader.end();
    this.#sequence++;
    return entries;
  }
}

/**
 * AES-256-GMAC (NIST SP 800-38D), with the head of the frame as its nonce. HMAC took up to a tenth of a node's CPU time: on a CPU
 * without SHA instructions, it needs 79 µs for an 11 KB frame, and GMAC needs 9 µs.
 *
 * The risk is that a nonce that repeats under one key lets an attacker forge frames. Sequence numbers start at 0 in every
 * encoder, so a key must only ever serve one direction of one connection. The handshake derives a new one for each.
 */
function macOf(key: KeyObject, bytes: Uint8Array): Buffer {
  const cipher = createCipheriv('aes-256-gcm', key, bytes.subarray(0, HEAD_BYTES));
  cipher.setAAD(bytes).final();
  return cipher.getAuthTag();
}
