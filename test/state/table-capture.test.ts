import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Random } from '../../src/core/random.js';
import { RowFormat } from '../../src/state/tables/row-format.js';
import { Table } from '../../src/state/tables/table.js';
import { Tables } from '../../src/state/tables/tables.js';

interface Row {
  readonly list: readonly number[];
}

test('a snapshot has each row once, although a proposer changes rows and undoes that in between', () => {
  // Tables are split into shards above 10,000 rows, so the second size crosses that limit during the snapshot.
  for (const size of [12_000, 10_000, 100]) {
    const tables = new Tables();
    const format = new RowFormat<Row>({ list: null });
    const table = new Table(tables, { kind: 'row', format, blank: { list: [] } });
    // A row with this list fills a line of the snapshot, so the reader pauses after each one.
    const list = Array.from({ length: 1024 }, () => 1000);
    for (let index = 0; index < size; index++) table.replace(`row ${index}`, { list });
    const expected = Array.from(tables.capture().rows, ([, name]) => name as string);

    const random = new Random(size);
    const captured: string[] = [];
    for (const [, name] of tables.capture().rows) {
      captured.push(name as string);
      const mark = tables.begin();
      const upcoming = expected[captured.length + random.below(3)];
      if (upcoming !== undefined) table.set(upcoming, undefined);
      if (captured.length === size / 2) for (const added of ['x', 'y']) table.set(added, { list: [] });
      tables.undo(mark);
    }
    assert.equal(new Set(captured).size, size, 'no row is missing');
    assert.equal(captured.length, size, 'no row is repeated');
  }
});
