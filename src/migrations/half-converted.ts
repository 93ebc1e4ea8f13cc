// Marks a store while a conversion fills it. Without the mark, it would pass for a store whose log just ends earlier.
import { StoreUnusable } from '../engine/errors.js';
import { type GroupWrites, type LogStore, WHOLE_STORE } from '../engine/log-store.js';
import { variable } from '../engine/offline/new-cluster.js';
import { MAIN } from '../state/system/groups.js';
import { NotConvertible } from './not-convertible.js';

/** Variable of `main`. Its `plan` is a checksum of what the conversion writes, or null once it's done. */
const CONVERSION_VARIABLE = 'conversion';
const INTERRUPTED = 'paxmesh convert has filled this store only in part; run the same command again';

/** Returns the writes that set the mark, or with null clear it. */
export function conversionMarks(plan: number | null): GroupWrites[] {
  return [
    { group: WHOLE_STORE, writes: [{ type: 'votes-lost', detail: plan === null ? null : INTERRUPTED }] },
    { group: MAIN, writes: [variable(CONVERSION_VARIABLE, { version: -1, plan })] },
  ];
}

/** Throws StoreUnusable if a conversion into this store was interrupted. */
export async function mustNotBeHalfConverted(store: LogStore): Promise<void> {
  if (planIn(await store.variables(MAIN)) !== null) throw new StoreUnusable(INTERRUPTED);
}

/** Throws NotConvertible if the store has data, unless an interrupted run of the same conversion has left it there. */
export async function mustBeEmptyFor(plan: number, store: LogStore): Promise<void> {
  const variables = await store.variables(MAIN);
  const found = planIn(variables);
  if ((await store.groups()).length === 0 || found === plan) return;
  if (found === null && variables.has(CONVERSION_VARIABLE))
    throw new NotConvertible(
      '--store already has a finished conversion; start its node, or delete it to convert again',
    );
  const content = found === null ? 'data' : 'a part of another conversion';
  throw new NotConvertible(`--store already has ${content}; convert into an empty store`);
}

function planIn(variables: ReadonlyMap<string, string>): number | null {
  return JSON.parse(variables.get(CONVERSION_VARIABLE) ?? '{}').plan ?? null;
}
