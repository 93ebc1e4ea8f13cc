// The contents of the items of a frame.

import { ByteReader, type ByteWriter } from '../../base/bytes.js';
import type { Ballot } from '../../core/ballot.js';
import type { RecordWrite } from '../../core/effects.js';
import type { InstanceId } from '../../core/ids.js';
import type { InstanceRange, LogBeginning, LogRecord } from '../../engine/log-store.js';

export function writeBallot(content: ByteWriter, { round, node }: Ballot): void {
  content.varint(round);
  content.string(node);
}

export function readBallot(reader: ByteReader): Ballot {
  return { round: reader.varint(), node: reader.string() };
}

/** The instance is in the frame's table. */
export function writeRecord(content: ByteWriter, { ballot, chosen, checksum, value }: RecordWrite): void {
  content.u8(chosen ? 1 : 0);
  writeBallot(content, ballot);
  content.u32(checksum);
  content.string(value.id);
  content.raw(value.bytes);
}

/** The value's bytes may be a view of `content`. */
export function readRecord(instance: InstanceId, content: Buffer): LogRecord {
  const reader = new ByteReader(content);
  const chosen = reader.flag();
  const ballot = readBallot(reader);
  const checksum = reader.u32();
  const id = reader.string();
  return { instance, ballot, chosen, checksum, value: { id, bytes: reader.raw(reader.left) } };
}

export function writeBeginning(writer: ByteWriter, { first, detached }: LogBeginning): void {
  writer.varint(first);
  for (const range of detached) {
    writer.varint(range.first);
    writer.varint(range.end);
  }
}

export function readBeginning(reader: ByteReader): LogBeginning {
  const first = reader.varint();
  const detached: InstanceRange[] = [];
  while (reader.left > 0) detached.push({ first: reader.varint(), end: reader.varint() });
  return { first, detached };
}
