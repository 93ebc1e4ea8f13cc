// The entries of an index, and the errors of its `keyOf`.
import {
  type AnyIndex,
  compareIndexKeys,
  type IndexKey,
  indexKeyOf,
} from '../../../../packages/client/src/define-index.js';
import { IndexFailed } from '../../../state/state-machine.js';
import { stepTo } from '../objects/encoder.js';
import { type Session, storedKeyOf } from '../objects/session.js';
import { WHOLE } from '../rows/catalog.js';
import type { Row } from '../rows/row-table.js';
import { tableTagOf } from '../rows/stored-value.js';

export type KeyOf = AnyIndex['keyOf'];

export interface Entry {
  readonly key: IndexKey;
  /** Only replaced by a later version with the same name and order. */
  row: Row;
}

/** The names only decide between a deleted row and the one that has got its order. */
export function compareEntries(one: Entry, other: Entry): number {
  return (
    compareIndexKeys(one.key, other.key) ||
    one.row.order - other.row.order ||
    (one.row.name === other.row.name ? 0 : one.row.name < other.row.name ? -1 : 1)
  );
}

/**
 * Calls `keyOf` for the entries that a command has written. If that throws, hangs or ends the process, it does so as part of the
 * command, and not later on every node.
 */
export function checkIndexKeys(session: Session, indexes: ReadonlyMap<string, readonly AnyIndex[]>): void {
  const { copies, overlay } = session.fields;
  for (const [field, ofField] of indexes) {
    const table = tableTagOf(overlay.get(field)?.value)?.v;
    for (const [id, name, row] of session.writes) {
      if (id !== table || row === undefined) continue;
      try {
        for (const { keyOf } of ofField) indexKeyOf(keyOf, copies.copy(row.value), session.keyOf(name));
      } catch (cause) {
        throw indexFailure(field, name, cause);
      }
    }
  }
}

export function placeOfField(field: string): string {
  return field === WHOLE ? 'state' : `state.${field}`;
}

/** Returns the error for a `keyOf` that has failed on the row `name` of a field's table. */
export function indexFailure(field: string, name: string, cause: unknown, advice = ''): IndexFailed {
  return new IndexFailed(`an index has failed on ${placeOfField(field)}${stepTo(storedKeyOf(name))}${advice}`, cause);
}
