// Checks single values against the schemas of parameters and of members of bodies.
import { invalidRequest, type PaxmeshError } from './problem.js';

export interface PropertySchema {
  readonly type: string | readonly string[];
  readonly enum?: readonly string[];
  readonly minimum?: number;
  readonly maximum?: number;
  readonly minLength?: number;
  readonly maxLength?: number;
  readonly pattern?: string;
  readonly items?: PropertySchema;
  readonly minItems?: number;
  readonly maxItems?: number;
}

/** Returns what is wrong with the value, or null. */
export type Check = (name: string, value: unknown) => PaxmeshError | null;

const CHECKED = new Set([
  'type',
  'enum',
  'minimum',
  'maximum',
  'minLength',
  'maxLength',
  'pattern',
  'items',
  'minItems',
  'maxItems',
]);
const FOR_THE_DOCUMENT = new Set(['description', 'default']);

/** Throws for a keyword that it does not know, because a rule in the document must not be ignored here. */
export function checkOf(schema: PropertySchema): Check {
  const unknown = Object.keys(schema).find((keyword) => !CHECKED.has(keyword) && !FOR_THE_DOCUMENT.has(keyword));
  if (unknown !== undefined) throw new Error(`requests are not checked for the schema keyword ${unknown}`);
  if (typeof schema.type !== 'string') {
    const { type: types } = schema;
    const checks = new Map(types.map((type) => [type, type === 'null' ? () => null : checkOf({ ...schema, type })]));
    // A value of another type gets the error of the first one.
    return (name, value) => {
      const type = value === null ? 'null' : Array.isArray(value) ? 'array' : '';
      return (checks.get(type) ?? (checks.get(types[0] ?? '') as Check))(name, value);
    };
  }
  switch (schema.type) {
    case 'integer':
      return integerCheck(schema);
    case 'boolean':
      return (name, value) => (typeof value === 'boolean' ? null : invalidRequest(`${name} must be true or false`));
    case 'string':
      return stringCheck(schema);
    case 'array':
      return listCheck(schema);
    default:
      throw new Error(`requests are not checked for the schema type ${schema.type}`);
  }
}

function listCheck({ items, minItems = 0, maxItems = Number.POSITIVE_INFINITY }: PropertySchema): Check {
  const check = checkOf(items as PropertySchema);
  return (name, value) => {
    if (!Array.isArray(value) || value.length < minItems || value.length > maxItems) {
      return invalidRequest(`${name} must be a list of ${minItems} to ${maxItems}`);
    }
    for (const item of value) {
      const fault = check(`each of ${name}`, item);
      if (fault !== null) return fault;
    }
    return null;
  };
}

function integerCheck({ minimum = 0, maximum = Number.MAX_SAFE_INTEGER }: PropertySchema): Check {
  return (name, value) => {
    if (Number.isSafeInteger(value) && (value as number) >= minimum && (value as number) <= maximum) return null;
    return invalidRequest(`${name} must be an integer from ${minimum} to ${maximum}`);
  };
}

function stringCheck({
  enum: words,
  minLength = 0,
  maxLength = Number.POSITIVE_INFINITY,
  pattern,
}: PropertySchema): Check {
  const shape = pattern === undefined ? null : new RegExp(pattern);
  return (name, value) => {
    if (words !== undefined) {
      return words.includes(value as string) ? null : invalidRequest(`${name} must be one of ${words.join(', ')}`);
    }
    if (typeof value !== 'string') return invalidRequest(`${name} must be a string`);
    if (value.length < minLength || value.length > maxLength) {
      return invalidRequest(`${name} must have ${minLength} to ${maxLength} characters`);
    }
    return shape?.test(value) === false ? invalidRequest(`${name} must match ${pattern}`) : null;
  };
}
