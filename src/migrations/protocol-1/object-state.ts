// Validates, checksums and restores the state of a machine in protocol 1. Its snapshots use the serializer of Node.js,
// which silently turns an instance of a class into a plain object, so the walk refuses the types that wouldn't be restored.
import { DefaultDeserializer } from 'node:v8';
import { crc32 } from 'node:zlib';
import { mix, sumOfText } from '../../state/tables/text-bytes.js';

/** Twice the maximum depth of a command. A limit is needed because the serializer can write more levels than it can read back. */
const DEPTH_MAX = 1000;
/** An object with this many values is walked only once, however often the state refers to it. */
const LARGE_VALUES = 64;
/** Summing this many bytes takes about as long as summing one value. */
const BYTES_PER_VALUE = 256;
const PATH_STEPS_MAX = 8;

const FLOAT = new Float64Array(1);
const HALVES = new Int32Array(FLOAT.buffer);
const getterOf = (Object.prototype as unknown as { __lookupGetter__(name: string): unknown }).__lookupGetter__;

export interface StateSum {
  /** Equal for equal states. It doesn't depend on the order of properties, or on which objects are shared. */
  readonly sum: number;
  /** How many values were walked. */
  readonly values: number;
  /** What a snapshot can't hold, and where it is. Null if there's nothing. */
  readonly problem: string | null;
}

class Unsupported extends Error {
  /** The path to the unsupported value, innermost step first. */
  readonly steps: string[] = [];
}

export function sumOfState(state: unknown): StateSum {
  const walk = new Walk();
  try {
    return { sum: walk.sum(state, 0), values: walk.values, problem: null };
  } catch (error) {
    if (!(error instanceof Unsupported)) throw error;
    const { steps, message } = error;
    const path = steps.slice(-PATH_STEPS_MAX).reverse().join('') + (steps.length > PATH_STEPS_MAX ? '…' : '');
    const problem = `state${path} ${message}; a state can contain JSON, Map, Set, Date, bigint, bytes and undefined`;
    return { sum: 0, values: walk.values, problem };
  }
}

/**
 * Like `v8.deserialize`, but each array of bytes gets its own ArrayBuffer. By default they are all views into the snapshot, so
 * `new DataView(bytes.buffer)` would access other memory than on a node that has replayed the log.
 */
export function deserializeState(snapshot: Uint8Array): unknown {
  const deserializer = new DefaultDeserializer(snapshot) as DefaultDeserializer & { _readHostObject(): Uint8Array };
  const readView = deserializer._readHostObject.bind(deserializer);
  deserializer._readHostObject = () => ownCopyOf(readView());
  deserializer.readHeader();
  return deserializer.readValue();
}

function ownCopyOf(view: Uint8Array): Uint8Array {
  const copy = new Uint8Array(view);
  return Buffer.isBuffer(view) ? Buffer.from(copy.buffer) : copy;
}

class Walk {
  values = 0;
  readonly #large = new Map<object, Omit<StateSum, 'problem'>>();

  sum(value: unknown, depth: number): number {
    this.values++;
    switch (typeof value) {
      case 'string':
        this.values += Math.floor(value.length / BYTES_PER_VALUE);
        return sumOfText(value, 1);
      case 'number':
        return sumOfNumber(value);
      case 'function':
      case 'symbol':
        throw new Unsupported(`is a ${typeof value}`);
      case 'object':
        return value === null ? 2 : this.#object(value, depth + 1);
      default:
        return sumOfText(String(value), 3);
    }
  }

  #object(object: object, depth: number): number {
    if (depth > DEPTH_MAX) throw new Unsupported(`contains itself, or has more than ${DEPTH_MAX} levels`);
    const known = this.#large.get(object);
    if (known !== undefined) {
      this.values += known.values;
      return known.sum;
    }
    const before = this.values;
    const sum = this.#contents(object, depth);
    if (this.values - before >= LARGE_VALUES) this.#large.set(object, { sum, values: this.values - before });
    return sum;
  }

  #contents(object: object, depth: number): number {
    // Types are compared by name, because test runners create objects in another realm, which has its own `Object` and `Map`.
    const prototype = Object.getPrototypeOf(object);
    const type: unknown = prototype?.constructor?.name;
    switch (type) {
      case 'Object':
        if (Object.getPrototypeOf(prototype) !== null) throw new Unsupported('had its __proto__ assigned');
        return this.#properties(object as Readonly<Record<string, unknown>>, depth);
      case 'Array':
      case 'Set':
        return this.#items(object as Iterable<unknown>, depth, type.length);
      case 'Map':
        return this.#entries(object as ReadonlyMap<unknown, unknown>, depth);
      case 'Date':
        return sumOfNumber((object as Date).getTime()) + 4;
      case 'Buffer':
      case 'Uint8Array':
        this.values += Math.floor((object as Uint8Array).length / BYTES_PER_VALUE);
        return crc32(object as Uint8Array) | 0;
      default:
        throw new Unsupported(type === undefined ? 'has no prototype' : `is an instance of ${type || 'a class'}`);
    }
  }

  #properties(object: Readonly<Record<string, unknown>>, depth: number): number {
    let sum = 6;
    for (const name of Object.keys(object)) {
      try {
        if (getterOf.call(object, name) !== undefined) throw new Unsupported('is a getter');
        sum = (sum + mix(sumOfText(name, this.sum(object[name], depth)))) | 0;
      } catch (error) {
        throw at(`.${name}`, error);
      }
    }
    return sum;
  }

  #items(items: Iterable<unknown>, depth: number, start: number): number {
    let [sum, index] = [start, 0];
    for (const item of items) {
      try {
        sum = next(sum, this.sum(item, depth));
        index++;
      } catch (error) {
        throw at(`[${index}]`, error);
      }
    }
    return sum;
  }

  #entries(map: ReadonlyMap<unknown, unknown>, depth: number): number {
    let sum = 7;
    for (const [key, value] of map) {
      try {
        sum = next(next(sum, this.sum(key, depth)), this.sum(value, depth));
      } catch (error) {
        throw at(`.get(${typeof key === 'string' || typeof key === 'number' ? JSON.stringify(key) : '…'})`, error);
      }
    }
    return sum;
  }
}

function next(sum: number, item: number): number {
  return mix(Math.imul(sum, 31) + item);
}

function sumOfNumber(number: number): number {
  // NaN has many bit patterns.
  FLOAT[0] = Number.isNaN(number) ? Number.MIN_VALUE : number;
  return next(HALVES[0] as number, HALVES[1] as number);
}

function at(step: string, error: unknown): unknown {
  if (error instanceof Unsupported) error.steps.push(step);
  return error;
}
