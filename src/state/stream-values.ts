// Values that a command adds to the log, each with the name of a stream. The command writes them like rows, so they are undone
// and committed with its other changes. But no node keeps these rows: only the log has them.
import type { InstanceId } from '../core/ids.js';
import type { Encoding } from './format/command.js';
import type { Done } from './format/done.js';
import { type Changes, RowFormat } from './tables/row-format.js';
import { Table } from './tables/table.js';
import type { TableChanges, Tables } from './tables/tables.js';

/** Readers of the log see these values under this machine, whichever command has added them. */
export const STREAM = 'stream';
/** The kind of their rows. */
export const VALUE = 'value';

export interface StreamValue {
  readonly stream: string;
  /** Its number in the stream, from 1. */
  readonly revision: number;
  readonly encoding: Encoding;
  /** JSON text, the text itself, or base64, as `encoding` says. */
  readonly text: string;
  /** Instances with earlier values of the stream. */
  readonly earlier: readonly InstanceId[] | null;
}

const BLANK: StreamValue = { stream: '', revision: 0, encoding: 'json', text: '', earlier: null };
export const VALUE_FORMAT = new RowFormat<StreamValue>({
  stream: null,
  revision: null,
  encoding: null,
  text: null,
  earlier: null,
});
const NONE: readonly StreamValue[] = [];

export class StreamValues extends Table<StreamValue> {
  constructor(tables: Tables) {
    super(tables, { kind: VALUE, format: VALUE_FORMAT, blank: BLANK });
  }

  add(value: StreamValue): void {
    this.set(String(this.size), value);
  }

  override setRow(): void {}
}

export function hasStreamValues(done: Done | undefined): done is Done {
  return done?.[0].some(([kind]) => kind === VALUE) === true;
}

/** Returns the values that a command has added, in order. */
export function streamValuesIn(done: Done | undefined, texts: readonly string[]): readonly StreamValue[] {
  if (!hasStreamValues(done)) return NONE;
  const values: StreamValue[] = [];
  for (const [kind, , ...rows] of done[0]) {
    for (let at = 1; kind === VALUE && at < rows.length; at += 2) {
      values.push(VALUE_FORMAT.change({ ...BLANK }, rows[at] as Changes, texts));
    }
  }
  return values;
}

/** Returns what a command did, with null for its values of these streams. Empties the long ones in `texts`. */
export function eraseStreamValues(done: Done, texts: string[], isErased: (stream: string) => boolean): Done {
  const erase = (changes: Changes): Changes => {
    const value = VALUE_FORMAT.change({ ...BLANK }, changes, texts);
    if (!isErased(value.stream)) return changes;
    for (let at = 0; at < changes.length; at += 2)
      if ((changes[at] as number) < 0) texts[changes[at + 1] as number] = '';
    return VALUE_FORMAT.changes(BLANK, { ...value, encoding: 'json', text: 'null' });
  };
  const [tables, ...outcome] = done;
  const erased = tables.map((table): TableChanges => {
    const [kind, head, ...rows] = table;
    return kind === VALUE
      ? [kind, head, ...rows.map((row, at) => (at % 2 === 1 ? erase(row as Changes) : row))]
      : table;
  });
  return [erased, ...outcome];
}
