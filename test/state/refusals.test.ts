import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { Refusals } from '../../src/state/metadata/refusals.js';
import { REFUSAL_CODES, type RefusalCode } from '../../src/state/outcome.js';

const codes = fc.array(fc.array(fc.option(fc.constantFrom(...REFUSAL_CODES)), { maxLength: 8 }), { maxLength: 20 });

function filled(instances: readonly (readonly (RefusalCode | null)[])[]): Refusals {
  const refusals = new Refusals();
  for (const [instance, all] of instances.entries()) {
    for (const [index, code] of all.entries()) if (code !== null) refusals.add(instance, index, code);
  }
  return refusals;
}

test('every refused command keeps its code in a snapshot, and after the log was trimmed', () => {
  fc.assert(
    fc.property(codes, fc.nat({ max: 20 }), (instances, below) => {
      const refusals = filled(instances);
      const copy = Refusals.of(0, refusals.capture());
      copy.forgetBelow(below);
      for (const [instance, all] of instances.entries()) {
        for (const [index, code] of all.entries()) {
          assert.equal(refusals.find(instance, index), code ?? undefined);
          assert.equal(copy.find(instance, index), instance < below ? undefined : (code ?? undefined));
        }
      }
    }),
  );
});

test('refusals in large batches take one entry for each batch', () => {
  const refusals = new Refusals();
  for (let instance = 0; instance < 10; instance++) {
    for (let index = 0; index < 10_000; index++) refusals.add(instance, index, 'lock-held');
  }
  assert.ok(JSON.stringify([...refusals.capture()]).length < 100);
  assert.equal(refusals.find(9, 9999), 'lock-held');
});

test('millions of refusals are all remembered, in a few bytes each, until the log is trimmed', () => {
  const count = 2_500_000;
  const codeAt = (instance: number) => REFUSAL_CODES[instance % REFUSAL_CODES.length] as RefusalCode;
  const refusals = new Refusals();
  for (let instance = 0; instance < count / 2; instance++) {
    for (const index of [0, 2]) refusals.add(instance, index, codeAt(instance + index));
  }
  assert.equal(refusals.forgottenBefore, 0);
  assert.ok(refusals.bytes <= 3 * count);
  const copy = Refusals.of(0, refusals.capture());
  for (let instance = 0; instance < count / 2; instance += 511) {
    const found = [0, 1, 2, 3].map((index) => copy.find(instance, index));
    assert.deepEqual(found, [codeAt(instance), undefined, codeAt(instance + 2), undefined]);
  }
  copy.forgetBelow(count / 2);
  assert.equal(copy.bytes, 0);
});
