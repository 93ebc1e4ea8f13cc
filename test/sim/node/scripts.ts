// The commands of the simulator's typed machines, and what they do to a state. Each is a script, so the log alone says what must
// happen. The nodes run these functions on rows, and checkers/events-model.ts runs them on real Maps.
import { crc32 } from 'node:zlib';

export interface Script {
  /** Only newer apps have `mark`. */
  readonly type: 'run' | 'mark';
  /** The number of the client's command. Its timers have the same one. */
  readonly n: number;
  readonly steps: readonly Step[];
  /** What follows the steps. `flaky` throws at random, and `overflow` returns more than a value can hold. */
  readonly ending: 'return' | 'reject' | 'throw' | 'flaky' | 'overflow';
}

export type Step =
  | { readonly op: 'append'; readonly stream: string; readonly text: string; readonly metadata?: { trace: string } }
  /** `ms` counts from the command, by the group's time or, for a date, by the wall clock of its proposer. */
  | { readonly op: 'set'; readonly name: string; readonly ms: number; readonly isDate: boolean; readonly later: Script }
  | { readonly op: 'clear'; readonly name: string }
  | { readonly op: 'change'; readonly how: Change; readonly key: string; readonly other: string };

/** What can differ between two runs of a script. Its events show it, so a script without events always gets PLAIN. */
export interface Variant {
  readonly luck: number;
  /** Stands for an edit of the rules. */
  readonly increment: number;
}

export const PLAIN: Variant = { luck: 0, increment: 1 };

interface Item {
  count: number;
}

export interface ScriptState {
  /** The number of commands and timers that have taken effect. */
  runs: number;
  items: Map<string, Item>;
  spare: Map<string, Item>;
  favorite: Item | null;
  /** Makes a rewrite take several instances. */
  bulk: Map<string, string>;
  /** Only newer apps have it in `initial`. */
  marks?: Set<number>;
}

const BULK_LENGTH = 1000;
const FILLED_ROWS = 40;
const MIGRATED_ROWS = 150;

const CHANGES = {
  put: ({ items }, key, _, { luck }) => items.set(key, { count: luck }),
  add: ({ items }, key, _, { increment }) => {
    const item = items.get(key);
    if (item !== undefined) item.count += increment;
  },
  delete: ({ items }, key) => items.delete(key),
  share: ({ items }, key, other) => items.set(other, items.get(key) ?? { count: 0 }),
  favor: (state, key) => Object.assign(state, { favorite: state.items.get(key) ?? null }),
  empty: ({ items }) => items.clear(),
  filter: (state) => Object.assign(state, { items: new Map([...state.items].filter(([, { count }]) => count % 2)) }),
  swap: (state) => Object.assign(state, { items: state.spare, spare: state.items }),
  fill: (state, key) => fill(state, key, FILLED_ROWS),
  drain: ({ bulk }) => bulk.clear(),
} satisfies Record<string, (state: ScriptState, key: string, other: string, variant: Variant) => unknown>;

export type Change = keyof typeof CHANGES;

export function initialState(): ScriptState {
  return { runs: 0, items: new Map(), spare: new Map(), favorite: null, bulk: new Map() };
}

export function hasEvents({ steps }: Script): boolean {
  return steps.some(({ op }) => op === 'append');
}

/** Makes all of a script's changes of the state. */
export function change(state: ScriptState, { type, n, steps }: Script, variant: Variant): void {
  for (const step of steps) if (step.op === 'change') CHANGES[step.how](state, step.key, step.other, variant);
  if (type === 'mark') (state.marks as Set<number>).add(n);
  state.runs++;
}

export function eventOf(text: string, { runs }: ScriptState, version: number, variant: Variant): object {
  return { text, runs, version, ...variant };
}

/** Only some results read the whole state, so that other commands leave most rows alone. */
export function resultOf(state: ScriptState, { n }: Script, version: number): object {
  return { runs: state.runs, version, sum: n % 3 === 0 ? sumOf(state) : 0 };
}

/** Running it twice, or only in part, gives another state. It leaves out `marks`, which the next command must get from `initial`. */
export function migrate({ marks: _, ...state }: ScriptState): ScriptState {
  for (const item of state.items.values()) item.count = 2 * item.count + 1;
  fill(state, 'migrated', MIGRATED_ROWS);
  return { ...state, spare: new Map(state.items) };
}

/** Includes the order of the entries, and which of them are the same object. */
export function sumOf({ runs, items, spare, favorite, bulk, marks = new Set() }: ScriptState): number {
  const entries = [...items, ['spare', null] as const, ...spare, ['favorite', favorite] as const];
  const objects = entries.map(([, item]) => item);
  const shown = entries.map(([key, item]) => [key, item, objects.indexOf(item)]);
  return crc32(JSON.stringify([runs, shown, Array.from(bulk, ([key, text]) => key + text.length), [...marks]]));
}

function fill({ bulk }: ScriptState, prefix: string, count: number): void {
  for (let at = 0; at < count; at++) bulk.set(`${prefix}/${at}`, 'x'.repeat(BULK_LENGTH));
}
