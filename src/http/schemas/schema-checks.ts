// Turns the schemas of requests into checks. They neither coerce nor remove anything: `0x10` and `1e3` are no integers, and
// unknown or repeated query parameters are refused.
import { suggestion } from '../../engine/nearest-name.js';
import {
  BadCommand,
  type Check,
  flag,
  integer,
  list,
  matching,
  object,
  oneOf,
  optional,
  text,
  textOf,
} from '../../state/format/checks.js';
import { parseInteger } from './parameters.js';

interface Schema {
  readonly type: string | readonly string[];
  readonly enum?: readonly string[];
  readonly minimum?: number;
  readonly maximum?: number;
  readonly minLength?: number;
  readonly maxLength?: number;
  readonly pattern?: string;
  readonly items?: Schema;
  readonly minItems?: number;
  readonly maxItems?: number;
  readonly description?: string;
  readonly default?: unknown;
}

/** A flat object without additional properties. */
interface ObjectSchema {
  readonly properties: Readonly<Record<string, Schema>>;
  readonly required?: readonly string[];
  readonly minProperties?: number;
}

/** Throws for a keyword that it does not know, because a rule in the document must not be ignored here. */
function checkOf(schema: Schema): Check {
  const { type, enum: words, minimum = 0, maximum, minLength = 0, maxLength, pattern, ...ofLists } = schema;
  const { items, minItems, maxItems, description: _, default: __, ...unknown } = ofLists;
  for (const keyword in unknown) throw new Error(`requests are not checked for the schema keyword ${keyword}`);
  if (typeof type !== 'string') {
    const checks = new Map(type.map((each) => [each, checkOf({ ...schema, type: each })]));
    const [first] = checks.values();
    // A value of another type gets the error of the first one.
    return (value, name) => {
      const given = value === null ? 'null' : Array.isArray(value) ? 'array' : '';
      return (checks.get(given) ?? first)?.(value, name);
    };
  }
  if (type === 'null') return oneOf([null]);
  if (type === 'boolean') return flag;
  if (type === 'integer') return integer(minimum, maximum);
  if (type === 'array') return list(checkOf(items as Schema), maxItems, minItems);
  if (type !== 'string') throw new Error(`requests are not checked for the schema type ${type}`);
  if (words !== undefined) return oneOf(words);
  const sized = minLength === 0 && maxLength === undefined ? text : textOf(minLength, maxLength ?? Infinity);
  const shaped = pattern === undefined ? text : matching(new RegExp(pattern));
  return (value, name) => shaped(sized(value, name), name);
}

/** Returns a function that returns the body, or throws BadCommand. */
export function bodyCheck(schema: unknown): (body: unknown) => unknown {
  const { properties, required = [], minProperties = 0 } = schema as ObjectSchema;
  const names = Object.keys(properties);
  const check = object(Object.fromEntries(names.map((name) => [name, optional(checkOf(properties[name] as Schema))])));
  return (body) => {
    // Without a body, the answer names the first field that is missing.
    const given = body ?? {};
    const checked = check(given, 'the body');
    if (Object.keys(given).length < minProperties) throw new BadCommand(`send at least one of ${names.join(', ')}`);
    const missing = required.find((name) => checked[name] === undefined);
    if (missing !== undefined) throw new BadCommand(`the field ${missing} is missing`);
    return given;
  };
}

/** Other text stays as it is, and fails the check. */
const PARSERS: Readonly<Record<string, (text: string) => unknown>> = {
  integer: (text) => parseInteger(text) ?? text,
  boolean: (text) => (text === 'true' ? true : text === 'false' ? false : text),
};

/** Returns a function that returns the parsed parameters, or throws BadCommand. */
export function parametersCheck(schema: unknown, place: 'query' | 'path' | 'header'): (input: unknown) => object {
  const { properties, required = [] } = schema as ObjectSchema;
  const parameters = Object.entries(properties).map(([name, property]) => ({
    name,
    key: place === 'header' ? name.toLowerCase() : name,
    isRequired: required.includes(name),
    parse: PARSERS[String(property.type)] ?? String,
    check: checkOf(property),
  }));
  const names = Object.keys(properties);
  return (input) => {
    const given = input as Readonly<Record<string, unknown>>;
    if (place === 'query') for (const name in given) if (!names.includes(name)) throw unknownParameter(name, names);
    const parsed: Record<string, unknown> = {};
    for (const { name, key, isRequired, parse, check } of parameters) {
      const value = given[key];
      if (typeof value === 'string') parsed[name] = check(parse(value), name);
      else if (value !== undefined) throw new BadCommand(`${place} parameter ${name} is given more than once`);
      else if (isRequired) throw new BadCommand(`${place} parameter ${name} is missing`);
    }
    return parsed;
  };
}

function unknownParameter(name: string, names: readonly string[]): BadCommand {
  const known = names.length === 0 ? 'this address takes none' : `known are ${names.join(', ')}`;
  return new BadCommand(`unknown query parameter ${name.slice(0, 80)}${suggestion(name, names)}; ${known}`);
}
