// Rows as lines of JSON: the form of the built-in machines' snapshots.
import { SnapshotDamaged } from './sections.js';

const PART_CHARACTERS = 48 * 1024;

export function* writeLines(rows: Iterable<unknown>): Generator<Uint8Array> {
  let text = '';
  for (const row of rows) {
    text += `${JSON.stringify(row)}\n`;
    if (text.length < PART_CHARACTERS) continue;
    yield Buffer.from(text);
    text = '';
  }
  if (text !== '') yield Buffer.from(text);
}

/**
 * Yields the parsed lines without checking their shape. Throws SnapshotDamaged if one isn't JSON, or the last lacks its newline.
 */
export async function* readLines<Row>(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Row> {
  for await (const rows of readChunks<Row>(chunks)) yield* rows;
}

/** As `readLines`, but returns the rows of each chunk together, which is faster for a million of them. */
export async function* readChunks<Row>(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Iterable<Row>> {
  const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });
  // A line can span many chunks, so its pieces are collected and joined only once.
  let pieces: string[] = [];
  for await (const chunk of chunks) {
    const lines = decode(decoder, chunk).split('\n');
    pieces.push(lines[0] ?? '');
    if (lines.length === 1) continue;
    lines[0] = pieces.join('');
    pieces = [lines.pop() ?? ''];
    yield lines.map((line) => parse(line) as Row);
  }
  if (pieces.some((piece) => piece !== '')) throw new SnapshotDamaged('a line has no end');
}

/** Throws SnapshotDamaged unless there is exactly one row. */
export async function readOneRow<Row>(chunks: AsyncIterable<Uint8Array>): Promise<Row> {
  const rows: Row[] = [];
  for await (const row of readLines<Row>(chunks)) rows.push(row);
  const [only] = rows;
  if (only === undefined || rows.length > 1) throw new SnapshotDamaged(`${rows.length} rows where one is expected`);
  return only;
}

function decode(decoder: InstanceType<typeof TextDecoder>, chunk: Uint8Array): string {
  try {
    return decoder.decode(chunk, { stream: true });
  } catch (error) {
    throw new SnapshotDamaged('a line is not UTF-8', { cause: error });
  }
}

function parse(line: string): unknown {
  try {
    return JSON.parse(line);
  } catch (error) {
    throw new SnapshotDamaged('a line is not JSON', { cause: error });
  }
}
