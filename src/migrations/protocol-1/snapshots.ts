// Finds the machines from `defineMachine` in a snapshot of protocol 1, and removes them from it.
import { readChunks, readLines, writeLines } from '../../state/format/json-lines.js';
import { readSections, type Section, writeSections } from '../../state/format/sections.js';
import type { Head } from '../../state/metadata/group-metadata.js';
import { METADATA, WRITERS } from '../../state/snapshot/group-snapshot.js';
import { TABLES } from '../../state/table-state.js';
import type { TableChanges } from '../../state/tables/tables.js';
import { OUTBOX_KIND } from './outbox.js';

export type Chunks = AsyncIterable<Uint8Array>;

/** Such a machine's section begins with two bytes for V8's format, and then with the first of its members. */
const FIRST_MEMBER = Buffer.from('o"\x07version');

/**
 * Returns the bytes of a section that has a state of objects, or else null. A section doesn't say which kind of machine wrote it, so
 * this goes by its form. That of a low-level machine can be huge, and is only read as far as its first chunk.
 */
export async function objectsIn(chunks: Chunks): Promise<Buffer | null> {
  const read: Uint8Array[] = [];
  for await (const chunk of chunks) {
    if (read.length === 0 && !FIRST_MEMBER.equals(chunk.subarray(2, 2 + FIRST_MEMBER.length))) return null;
    read.push(chunk);
  }
  const bytes = Buffer.concat(read);
  return bytes.includes('commandsSinceSum') ? bytes : null;
}

/** Returns the user's machines that every node has run, and for each whether it has a state of objects. */
export async function machinesIn(snapshot: Chunks): Promise<ReadonlyMap<string, boolean>> {
  const machines = new Map<string, boolean>();
  for await (const { name, chunks } of readSections(snapshot)) {
    if (name === METADATA) {
      for await (const row of readLines<Partial<Head>>(chunks))
        for (const [machine] of row.versions ?? []) machines.set(machine, false);
    } else if (!name.startsWith('$') && (await objectsIn(chunks)) !== null) machines.set(name, true);
  }
  return machines;
}

/** Returns the snapshot without these machines and their waiting events. `checksum` is that of the remaining tables. */
export function snapshotWithout(snapshot: Chunks, machines: ReadonlySet<string>, checksum: number): Chunks {
  const changes: Readonly<Record<string, (line: never) => readonly object[]>> = {
    [METADATA]: (row: Partial<Head>) => [
      row.versions === undefined ? row : { ...row, versions: row.versions.filter(([name]) => !machines.has(name)) },
    ],
    [WRITERS]: (writer: { readonly name: string }) => (machines.has(writer.name) ? [] : [writer]),
    [TABLES]: (line: TableChanges | object) =>
      Symbol.iterator in line ? (line[0] === OUTBOX_KIND ? [] : [line]) : [{ ...line, checksum }],
  };
  const sections = readSections(snapshot);
  return writeSections([], async (): Promise<Section | null> => {
    for (;;) {
      const { done, value: section } = await sections.next();
      if (done === true) return null;
      const { name, chunks } = section;
      const change = name.startsWith('$') ? changes[name] : undefined;
      if (!machines.has(name)) return { name, chunks: change === undefined ? chunks : flatMapLines(chunks, change) };
    }
  });
}

export async function* flatMapLines<Line>(chunks: Chunks, change: (line: Line) => object | readonly object[]): Chunks {
  for await (const lines of readChunks<Line>(chunks)) yield* writeLines(Array.from(lines).flatMap(change));
}
