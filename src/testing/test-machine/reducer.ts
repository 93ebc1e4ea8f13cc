// Recognizes an `apply` that is written like a reducer of Redux: it returns the next state, so the real one never changes.
import { isDeepStrictEqual } from 'node:util';
import type { AnyMachine } from '../../../packages/client/src/define-machine.js';
import { call } from '../../features/machines/handlers.js';

export interface Accepted {
  readonly label: string;
  readonly command: unknown;
  readonly result: unknown;
}

const NOTHING = (): void => {};

/** Returns the first command whose result is what the state should have become, if none of them changes the state. */
export function findReducer(definition: AnyMachine, all: readonly Accepted[]): Accepted | undefined {
  const initial: object = definition.initial();
  // Timers have no result.
  const answered = all.filter(({ result }) => result !== null);
  const isSameKind = ({ result }: Accepted) =>
    typeof result === 'object' && Array.isArray(result) === Array.isArray(initial);
  if (answered.length === 0 || !answered.every(isSameKind) || resultsOn(initial, definition, all) === null)
    return undefined;
  const keys = Object.keys(initial).sort();
  return answered.find(({ result }) => {
    if (isJsonOf(initial, result)) return false;
    if (keys.length > 0 && isDeepStrictEqual(keysOf(result), keys)) return true;
    // A reducer that copies the state and adds to it returns more entries if it starts with its own result.
    const results = resultsOn(result, definition, answered) ?? [];
    return results.some((each, at) => keysOf(each).length > keysOf(answered[at]?.result).length);
  });
}

/** Runs the commands on a copy of a plain state. Returns null if one of them changes it or throws. */
function resultsOn(given: unknown, { apply, version = 1 }: AnyMachine, all: readonly Accepted[]): unknown[] | null {
  const [state, before] = [structuredClone(given), structuredClone(given)];
  const moment = { instanceId: 0, index: 0, timeMs: 0, wallMs: Date.now(), version };
  const context = { ...moment, append: NOTHING, setTimer: NOTHING, clearTimer: NOTHING };
  const results: unknown[] = [];
  try {
    for (const { command } of all) {
      results.push(call(apply, state, command, context));
      if (!isDeepStrictEqual(state, before)) return null;
    }
    return results;
  } catch {
    return null;
  }
}

function keysOf(value: unknown): readonly string[] {
  return Object.keys(Object(value)).sort();
}

function isJsonOf(state: object, result: unknown): boolean {
  const asText = (_key: string, value: unknown) => (typeof value === 'bigint' ? String(value) : value);
  return isDeepStrictEqual(JSON.parse(JSON.stringify(state, asText)), result);
}
