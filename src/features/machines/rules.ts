// Checks a definition, and finds the rules for the version that a machine's state has.
import type { AnyIndex } from '../../../packages/client/src/define-index.js';
import { type AnyMachine, isDefinition } from '../../../packages/client/src/define-machine.js';
import { messageOf } from '../../base/message-of.js';
import { versionsOf } from './handlers.js';
import { encode, typeOf } from './objects/encoder.js';
import { WHOLE } from './rows/catalog.js';

/** One version of a machine. */
export interface Rules {
  readonly definition: AnyMachine;
  readonly version: number;
  /** The fields of `initial`. */
  readonly fields: readonly string[];
  /** By field. */
  readonly indexes: ReadonlyMap<string, readonly AnyIndex[]>;
}

const PROPERTIES = ['name', 'schema', 'initial', 'indexes', 'apply', 'query', 'version', 'upgrade'];

/** Returns the rules by version, newest first. The definition must have passed `problemOf`. */
export function rulesOf(newest: AnyMachine): ReadonlyMap<number, Rules> {
  return new Map(
    versionsOf(newest).map((definition) => {
      const { version = 1 } = definition;
      return [version, { definition, version, fields: fieldsOf(definition.initial()), indexes: indexesOf(definition) }];
    }),
  );
}

function fieldsOf(state: object): readonly string[] {
  return typeOf(state) === 'Object' ? Object.keys(state) : [];
}

function indexesOf({ indexes = {} }: AnyMachine): Rules['indexes'] {
  return new Map(Array.isArray(indexes) ? [[WHOLE, indexes]] : Object.entries(indexes));
}

/** Returns what's wrong with a definition, or null. JavaScript callers can pass anything. */
export function problemOf(definition: AnyMachine): string | null {
  const { name, version = 1, schema, initial, apply, query, upgrade } = definition;
  const unknown = Object.keys(definition).find((property) => !PROPERTIES.includes(property));
  if (unknown !== undefined) return `${name} has the unknown property ${unknown}; known are ${PROPERTIES.join(', ')}`;
  if (!Number.isSafeInteger(version) || version < 1) return `the version of ${name} must be a whole number from 1`;
  if (typeof initial !== 'function') return `${name} needs the function initial`;
  if (!areHandlers(apply)) return `apply of ${name} must be a function, or an object of functions`;
  if (query !== undefined && !areHandlers(query))
    return `query of ${name} must be a function, or an object of functions`;
  if (schema !== undefined && schema['~standard'] === undefined)
    return `the schema of ${name} is not a Standard Schema`;
  const state = initial();
  if (typeof state !== 'object' || state === null || state === initial())
    return `initial of ${name} must return a new object each time, because apply changes the state in place`;
  try {
    encode(
      state,
      () => undefined,
      () => 'state',
    );
  } catch (error) {
    return `in ${name}, ${messageOf(error)}`;
  }
  for (const [field, list] of indexesOf(definition)) {
    const place = field === WHOLE ? 'the state' : `state.${field}`;
    // A field can also get its Map later.
    const type = typeOf((field === WHOLE ? state : state[field]) ?? new Map());
    if (type !== 'Map' && list?.length > 0) return `${name} has indexes for ${place}, which is not a Map`;
    if (!Array.isArray(list) || list.some((index) => typeof index?.keyOf !== 'function'))
      return `the indexes of ${name} for ${place} must be an array of results of defineIndex`;
  }
  if (upgrade === undefined) return null;
  const { from, migrate } = upgrade;
  if (!isDefinition(from) || from.name !== name || (from.version ?? 1) !== version - 1 || !migrate)
    return `version ${version} of ${name} needs upgrade: { from, migrate }, with version ${version - 1} as from`;
  return problemOf(from);
}

function areHandlers(handlers: unknown): boolean {
  const functions = typeof handlers === 'object' ? Object.values(handlers ?? {}) : [handlers];
  return functions.length > 0 && functions.every((each) => typeof each === 'function');
}
