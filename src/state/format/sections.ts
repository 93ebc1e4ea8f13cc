// Frames named sections in one stream of bytes, which may be split into blocks anywhere. Each section ends with its length and
// CRC32, and the stream has an end marker, so a reader detects both damage and truncation. It then throws SnapshotDamaged. Errors
// of the underlying stream pass through unchanged.
import { crc32 } from 'node:zlib';
import { asBuffer } from '../../base/bytes.js';

export class SnapshotDamaged extends Error {
  override readonly name = 'SnapshotDamaged';
}

export interface Section {
  readonly name: string;
  /** Must be read before the next section. */
  readonly chunks: AsyncIterable<Uint8Array>;
}

/** A section to write. */
export interface SectionSource {
  readonly name: string;
  readonly chunks: Iterable<Uint8Array> | AsyncIterable<Uint8Array>;
}

const FRAME = { section: 1, chunk: 2, sectionEnd: 3, end: 4 } as const;
const HEADER_BYTES = 5;
const CHUNK_BYTES_MAX = 64 * 1024;

/** Returns a stream for `readSections`: the sections, and then those of `more` until it returns null. */
export async function* writeSections(
  sections: readonly SectionSource[],
  more?: () => Promise<SectionSource | null>,
): AsyncGenerator<Uint8Array> {
  for (let index = 0; ; index++) {
    const section = sections[index] ?? (more && (await more()));
    if (!section) break;
    const { name, chunks } = section;
    yield frame(FRAME.section, Buffer.from(name));
    let length = 0;
    let crc = 0;
    for await (const chunk of chunks) {
      for (let at = 0; at < chunk.length; at += CHUNK_BYTES_MAX) {
        const piece = chunk.subarray(at, at + CHUNK_BYTES_MAX);
        length += piece.length;
        crc = crc32(piece, crc);
        yield frame(FRAME.chunk, piece);
      }
    }
    const sum = Buffer.alloc(12);
    sum.writeBigUInt64BE(BigInt(length));
    sum.writeUInt32BE(crc, 8);
    yield frame(FRAME.sectionEnd, sum);
  }
  yield frame(FRAME.end, Buffer.alloc(0));
}

/** Returns the sections of a stream, which must not reuse its blocks. Sections that the caller skips are checked, too. */
export async function* readSections(stream: SectionSource['chunks']): AsyncGenerator<Section> {
  const reader = new FrameReader(stream);
  for (;;) {
    const { kind, bytes } = await reader.next();
    if (kind === FRAME.end) break;
    if (kind !== FRAME.section) throw new SnapshotDamaged('a section is missing its name');
    const chunks = new SectionChunks(reader);
    yield { name: bytes.toString(), chunks };
    for await (const _ of chunks);
  }
  if (!(await reader.isAtEnd())) throw new SnapshotDamaged('there is more after the end');
}

/**
 * The chunks of one section. A second iteration resumes where the first stopped, which lets `readSections` drain and verify the
 * rest.
 */
class SectionChunks implements AsyncIterable<Uint8Array> {
  readonly #reader: FrameReader;
  #ended = false;
  #length = 0;
  #crc = 0;

  constructor(reader: FrameReader) {
    this.#reader = reader;
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Uint8Array> {
    while (!this.#ended) {
      const { kind, bytes } = await this.#reader.next();
      if (kind === FRAME.chunk) {
        this.#length += bytes.length;
        this.#crc = crc32(bytes, this.#crc);
        yield bytes;
        continue;
      }
      this.#ended = true;
      if (kind !== FRAME.sectionEnd || bytes.length !== 12) throw new SnapshotDamaged('a section has no end');
      if (bytes.readBigUInt64BE() !== BigInt(this.#length) || bytes.readUInt32BE(8) !== this.#crc) {
        throw new SnapshotDamaged('a section fails its checksum');
      }
    }
  }
}

function frame(kind: number, bytes: Uint8Array): Buffer {
  const whole = Buffer.allocUnsafe(HEADER_BYTES + bytes.length);
  whole[0] = kind;
  whole.writeUInt32BE(bytes.length, 1);
  whole.set(bytes, HEADER_BYTES);
  return whole;
}

class FrameReader {
  readonly #blocks: Iterator<Uint8Array> | AsyncIterator<Uint8Array>;
  /** The unread part of the last block. */
  #unread: Buffer = Buffer.alloc(0);

  constructor(stream: SectionSource['chunks']) {
    this.#blocks = Symbol.asyncIterator in stream ? stream[Symbol.asyncIterator]() : stream[Symbol.iterator]();
  }

  async next(): Promise<{ readonly kind: number; readonly bytes: Buffer }> {
    const header = await this.#take(HEADER_BYTES);
    const length = header.readUInt32BE(1);
    if (length > CHUNK_BYTES_MAX) throw new SnapshotDamaged('a chunk is too long');
    return { kind: header[0] ?? 0, bytes: await this.#take(length) };
  }

  async isAtEnd(): Promise<boolean> {
    return this.#unread.length === 0 && (await this.#blocks.next()).done === true;
  }

  /** Returns a view, unless the bytes span several blocks. */
  async #take(length: number): Promise<Buffer> {
    const pieces: Buffer[] = [];
    let left = length;
    while (this.#unread.length < left) {
      if (this.#unread.length > 0) pieces.push(this.#unread);
      left -= this.#unread.length;
      const { done, value } = await this.#blocks.next();
      if (done === true) throw new SnapshotDamaged('the snapshot is cut short');
      this.#unread = asBuffer(value);
    }
    const last = this.#unread.subarray(0, left);
    this.#unread = this.#unread.subarray(left);
    return pieces.length === 0 ? last : Buffer.concat([...pieces, last]);
  }
}
