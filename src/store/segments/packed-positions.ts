// Compresses the positions of consecutive records with delta and run-length encoding. Frames of equal size take almost no memory,
// and others about a byte each. The bytes begin with the offsets of the pages, so a lookup only decodes one page.
import { ByteReader, ByteWriter } from '../../base/bytes.js';

const PAGE_LENGTH = 256;
const OFFSET_BYTES = 4;
/** Flags in the low bits of a step. A repeated step is followed by its count. */
const REPEATED = 1;
const BACKWARD = 2;
const FLAGS = 4;

/** Reused, because a segment can have a short run for each of thousands of groups. */
const pages = new ByteWriter();

export function pack(positions: Uint32Array): Buffer {
  const offsets = Buffer.alloc(OFFSET_BYTES * Math.ceil(positions.length / PAGE_LENGTH));
  pages.truncate(0);
  for (let at = 0; at < positions.length; at += PAGE_LENGTH) {
    offsets.writeUInt32BE(offsets.length + pages.length, (OFFSET_BYTES * at) / PAGE_LENGTH);
    writePage(pages, positions.subarray(at, at + PAGE_LENGTH));
  }
  // A buffer from Node's pool would keep the whole pool in memory.
  const packed = Buffer.alloc(offsets.length + pages.length);
  pages.view().copy(packed, offsets.copy(packed));
  return packed;
}

function writePage(writer: ByteWriter, page: Uint32Array): void {
  // Frames begin at multiples of the disk's block size.
  const bits = page.reduce((all, position) => all | position, 0);
  const unit = (bits & -bits) >>> 0 || 1;
  const stepTo = (at: number) => ((page[at] ?? 0) - (at === 0 ? 0 : (page[at - 1] ?? 0))) / unit;
  writer.varint(unit);
  for (let at = 0; at < page.length; ) {
    const step = stepTo(at);
    let count = 1;
    while (at + count < page.length && stepTo(at + count) === step) count++;
    writer.varint(Math.abs(step) * FLAGS + (step < 0 ? BACKWARD : 0) + (count > 1 ? REPEATED : 0));
    if (count > 1) writer.varint(count);
    at += count;
  }
}

/** The page that was decoded last, because most readers ask for the next position. */
const last = { packed: null as Buffer | null, number: 0, positions: new Uint32Array(PAGE_LENGTH) };

/** Returns the position with this index, which must be below the number of packed positions. */
export function packedAt(packed: Buffer, index: number): number {
  const number = Math.floor(index / PAGE_LENGTH);
  if (last.packed !== packed || last.number !== number) {
    readPage(new ByteReader(packed, packed.readUInt32BE(OFFSET_BYTES * number)), last.positions);
    last.packed = packed;
    last.number = number;
  }
  return last.positions[index % PAGE_LENGTH] as number;
}

function readPage(reader: ByteReader, page: Uint32Array): void {
  const unit = reader.varint();
  for (let at = 0, position = 0; at < PAGE_LENGTH && reader.left > 0; ) {
    const code = reader.varint();
    const step = Math.floor(code / FLAGS) * (code & BACKWARD ? -unit : unit);
    for (let count = code & REPEATED ? reader.varint() : 1; count > 0; count--) {
      position += step;
      page[at++] = position;
    }
  }
}
