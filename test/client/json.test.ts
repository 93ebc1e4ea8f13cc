import assert from 'node:assert/strict';
import { test } from 'node:test';
import { runInNewContext } from 'node:vm';
import fc from 'fast-check';
import { JsonNumber, parseJson, stringifyJson } from '../../packages/client/src/index.js';
import { writeJson } from '../../packages/client/src/stringify-json.js';

test('the type of a number depends on its text', () => {
  const numbers = ['9007199254740991', '1.10', '1e30', '0.30000000000000004', '-0', '0e999', '5e-324', '1.5E+300'];
  for (const text of [...numbers, '1.00000000000000000000']) assert.equal(parseJson(text), Number(text));
  for (const text of ['9007199254740992', '-9007199254740993', '1234567890123456800', `1${'0'.repeat(400)}`])
    assert.equal(parseJson(text), BigInt(text));
  const decimals = [
    '1e400',
    '1.234567890123456789e+400',
    '-1E-400',
    '3e-324',
    '0.1234567890123456789',
    '99999999.99999999999',
    '9007199254740993.0',
  ];
  for (const text of [...decimals, '9'.repeat(2000)]) assert.deepEqual(parseJson(text), new JsonNumber(text));
});

test('a number is found wherever JSON allows one', () => {
  for (const text of ['1234567890123456789', '-1234567890123456789', '-0.1234567890123456789', '1e400']) {
    for (const json of [`${text}\n`, `\t${text}`, `[${text},${text}]`, `{"a":${text},"b":\r\n${text} }`])
      assert.equal(stringifyJson(parseJson(json)), json.replace(/\s/g, ''));
  }
});

test('digits in strings and names stay text', () => {
  const id = '1234567890123456789';
  const json = `{"a":"\\\\","b":"\\":${id},","${id}":"${id}","__proto__":${id},"c":[1e400,"[1e400]"]}`;
  assert.equal(stringifyJson(parseJson(json)), json);
  assert.deepEqual(parseJson(`{"a":${id},"a":1,"b":1,"b":\n${id} }`), { a: 1, b: BigInt(id) });
});

test('every accepted value comes back the same', () => {
  const large = fc.bigInt({ min: 2n ** 53n }).chain((each) => fc.constantFrom(each, -each));
  const numbers = fc.oneof(
    fc.double({ noNaN: true, noDefaultInfinity: true }),
    fc.constantFrom(-0, 2 ** 53, 2 ** 60),
    large,
  );
  fc.assert(
    fc.property(fc.array(fc.oneof(numbers, fc.string({ unit: 'binary' }), fc.constant('\ud800'))), (values) => {
      assert.deepEqual(parseJson(stringifyJson({ values })), { values });
    }),
  );
});

test('writeJson writes ordinary values as JSON.stringify does', () => {
  fc.assert(
    fc.property(fc.json(), fc.constantFrom(0, 2), (json, indent) => {
      const value = JSON.parse(json, (_name, part) => (typeof part === 'number' ? (part % 1e9) + 0.5 : part));
      const given = [value, { absent: undefined, at: new Date(0) }, undefined];
      assert.equal(writeJson(given, indent), JSON.stringify(given, null, indent));
    }),
  );
});

test('a JsonNumber is never copied into something else', () => {
  const price = new JsonNumber('0.1234567890123456789');
  assert.deepEqual([String(price), Number(price)], ['0.1234567890123456789', 0.12345678901234568]);
  assert.equal(stringifyJson([new JsonNumber(5n)]), '[5]');
  assert.throws(() => structuredClone(price), { name: 'DataCloneError' });
  assert.throws(() => stringifyJson({ ...price }), { code: 'invalid-request' });
  assert.throws(() => new JsonNumber('1,"admin":true'), { code: 'invalid-request' });
  if ('rawJSON' in JSON) assert.equal(JSON.stringify(price), price.text);
  else assert.throws(() => JSON.stringify(price), /use stringifyJson/);
});

class Point {
  x = 1;
  isIn(points: Map<number, Point>): boolean {
    return points.set(this.x, this).size > 1;
  }
}

class Account extends Point {
  #balance = 5;
  withdraw(): number {
    return this.#balance--;
  }
}

function convertedTo(json: unknown): object {
  return Object.assign(Object.create({ toJSON: () => json }), { unwritten: new Map() });
}

test('an instance is written if its properties or toJSON have all its data', () => {
  assert.equal(
    stringifyJson([new Point(), runInNewContext('({ a: {} })'), Object.create(null)]),
    '[{"x":1},{"a":{}},{}]',
  );
  const model = convertedTo({ at: new Date(0), id: 2n ** 60n });
  assert.equal(stringifyJson(model), '{"at":"1970-01-01T00:00:00.000Z","id":1152921504606846976}');
});

test('a value that would lose data is refused with its type', () => {
  const secrets = new WeakMap<object, number>();
  class Compiled extends Point {
    constructor() {
      super();
      secrets.set(this, 1);
    }
  }
  class Computed extends Point {
    get y(): number {
      return this.x;
    }
  }
  const cases: readonly (readonly [unknown, RegExp])[] = [
    [new Account(), /Account.*private fields/],
    [new (class Savings extends Account {})(), /Savings/],
    [new Compiled(), /Compiled/],
    [new Computed(), /Computed/],
    [Object.create({ inherited: 1 }), /cannot be sent/],
    [convertedTo({ seats: new Set([1]) }), /Set/],
    [convertedTo(Number.POSITIVE_INFINITY), /Infinity/],
    [[undefined], /undefined/],
    [5n, /would come back as a number/],
  ];
  for (const [value, message] of cases)
    assert.throws(() => stringifyJson({ value }), { code: 'invalid-request', message });
});
