// What a faulty or hostile peer may put into the log under the names of the system machines.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { MalformedBytes } from '../../src/base/bytes.js';
import type { Membership } from '../../src/core/membership.js';
import {
  GROUPS,
  MASTER,
  MEMBERSHIP,
  PROPOSALS,
  packBatch,
  SETTINGS,
  TOKENS,
  unpackBatch,
} from '../../src/state/format/batch.js';
import type { Command } from '../../src/state/format/command.js';
import { ReplicatedState } from '../../src/state/replicated-state.js';
import { membershipAfter } from '../../src/state/system/membership.js';
import { applyTo, valueFor } from './apply.js';

const founding: Membership = {
  gid: null,
  version: -1,
  members: [{ id: 'a', url: 'http://a', role: 'voter', store: null }],
};
const SYSTEM = [MEMBERSHIP, MASTER, SETTINGS, GROUPS, TOKENS, PROPOSALS];

function command(machine: string, bytes: Uint8Array, sequence = 0, encoding: Command['encoding'] = 'json'): Command {
  return { id: { origin: 'x', sequence }, machine, encoding, bytes, key: null, ifMaster: null };
}

const nested = Buffer.from('['.repeat(100_000));
const unreadable = [
  ...['{', '', 'null', '7', '[]', '{}', '{"op":"found"}', '{"op":"found","gid":"g","members":[{}]}'],
  ...['{"op":"found","gid":"g","members":[{"id":"a","url":"http://a","role":"king","store":null}]}'],
  ...['{"op":"remove","id":"a","gid":"g","expects":"0"}', '{"op":"acquire","node":7}', '{"op":"set-lease"}'],
  ...['{"op":"set-lease","leaseMs":"long"}', '{"keepInstances":"all"}', '{"trimming":"now"}', '{"keep":1}'],
  ...['{"op":"add","name":"main.1"}', '{"op":"add","name":"a/b"}'],
  ...['{"op":"begin"}', '{"op":"switch","id":"r","parts":null}', '{"op":"constructor"}', '{"op":"__proto__"}'],
];

test('an invalid system command is refused before it is proposed, and changes nothing in the log', () => {
  for (const machine of SYSTEM) {
    for (const bytes of [...unreadable.map((text) => Buffer.from(text)), nested]) {
      const replicated = new ReplicatedState(founding, []);
      const shown = `${machine} ${bytes.toString('utf8', 0, 60)}`;
      const isPatch = machine === SETTINGS && bytes.toString() === '{}';
      const draft = replicated.machine(machine)?.checkDraft?.(command(machine, bytes), { isSystem: true });
      assert.equal(draft !== undefined && 'rejected' in draft, !isPatch, shown);
      const before = [replicated.membership.membership, replicated.master.state, replicated.settings.retention];
      const [outcome] = applyTo(replicated, 0, [command(machine, bytes)]);
      assert.equal(outcome?.applied, isPatch, shown);
      assert.deepEqual(
        [replicated.membership.membership, replicated.master.state, replicated.settings.retention],
        before,
      );
    }
  }
});

test('random JSON and random bytes never throw, in the machines or when an instance is closed', () => {
  const bytes = fc.oneof(
    fc.json().map((text) => Buffer.from(text)),
    fc.uint8Array({ maxLength: 400 }).map((each) => Buffer.from(each)),
    fc
      .record({ op: fc.constantFrom('found', 'add', 'recover', 'acquire', 'release', 'begin', 'switch') })
      .map((order) => Buffer.from(JSON.stringify(order))),
  );
  fc.assert(
    fc.property(fc.constantFrom(...SYSTEM), bytes, fc.constantFrom('json' as const, 'base64' as const), (...drawn) => {
      const [machine, body, encoding] = drawn;
      const one = command(machine, body, 0, encoding);
      applyTo(new ReplicatedState(founding, []), 0, [one]);
      membershipAfter(founding, 0, { id: 'v', bytes: packBatch([one]) });
    }),
  );
});

test('a change of members that cannot be decoded is not taken for no change', () => {
  const bytes = packBatch([command(MEMBERSHIP, Buffer.from('{}'), 0)]).subarray(0, -1);
  assert.throws(() => membershipAfter(founding, 0, { id: 'v', bytes }), MalformedBytes);
});

test('a membership change takes effect in the replica when the machine has applied it', () => {
  const change = fc.constantFrom(
    { op: 'found', gid: 'g', members: founding.members },
    { op: 'add', gid: 'g', expects: 0, id: 'b', url: 'http://b', role: 'observer', replaces: null },
    { op: 'remove', gid: 'g', expects: 1, id: 'b' },
  );
  const extra = fc.record({
    key: fc.option(fc.constantFrom('k', 'l')),
    ifMaster: fc.option(fc.nat({ max: 3 })),
    arrivedAtMs: fc.option(fc.constantFrom(0, 9e8), { nil: undefined }),
  });
  // A faulty proposer doesn't check the idempotency key of a change.
  const chosen = fc.tuple(change, extra, fc.nat({ max: 3 }), fc.boolean());
  fc.assert(
    fc.property(fc.array(chosen, { maxLength: 8 }), (all) => {
      const replicated = new ReplicatedState(founding, [], { limits: { keysMax: 1 } });
      let membership = founding;
      for (const [instance, [order, more, sequence, isChecked]] of all.entries()) {
        const one = { ...command(MEMBERSHIP, Buffer.from(JSON.stringify(order)), sequence), ...more };
        const bytes = isChecked ? valueFor(replicated, instance, [one], 9e8) : packBatch([one], 9e8);
        replicated.apply(instance, unpackBatch(bytes));
        membership = membershipAfter(membership, instance, { id: 'v', bytes });
        assert.deepEqual(replicated.membership.membership, membership);
      }
    }),
  );
});
