import type { Value } from '../../../src/core/value.js';
import { FEATURES } from '../../../src/features/index.js';
import { pageIn, streamValuesIn, unpackBatch } from '../../../src/state/format/batch.js';
import { readPage } from '../../../src/state/format/stream-page.js';
import { TableState } from '../../../src/state/table-state.js';
import { Violation } from '../violation.js';

const formats = new TableState(FEATURES);

/** Throws unless all parts of a proposed value can be decoded. If it were chosen, it would halt the group on every node. */
export function mustDecode({ id, bytes }: Value): void {
  try {
    formats.checkRows(unpackBatch(bytes));
    streamValuesIn(bytes);
    const page = pageIn(bytes);
    if (page !== undefined) Array.from(readPage(page));
  } catch (error) {
    throw new Violation('applies-all', `the proposed value ${id} cannot be decoded: ${error}`);
  }
}
