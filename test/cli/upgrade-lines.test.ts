import assert from 'node:assert/strict';
import { test } from 'node:test';
import { switchLines, upgradeLines } from '../../src/cli/upgrade-lines.js';

function node(id: string, newest: number, waitsFor: string[] = [], switchInMs: number | null = null, used = 1) {
  return { id, version: `0.${newest}.0`, protocol: { used, newest, waitsFor, switchInMs } };
}

test('status says nothing about versions unless an upgrade is in progress', () => {
  assert.deepEqual(upgradeLines([node('a', 1), { id: 'b', version: null, protocol: null }]), []);
  assert.deepEqual(upgradeLines([node('a', 2, [], null, 2), node('b', 2, [], 0)]), []);
});

test('status names the nodes that the switch waits for, even if they are down', () => {
  assert.deepEqual(upgradeLines([node('a', 2, ['b', 'c']), node('b', 1), { id: 'c', version: null, protocol: null }]), [
    'paxmesh 0.2.0 on a; 0.1.0 on b',
    'nodes can go back until the switch to protocol 2, which waits for b and c',
  ]);
});

test('status shows the earliest time at which any node would switch', () => {
  const [, line] = upgradeLines([node('a', 2, [], 599_000), node('b', 2, [], 95_000)]);
  assert.match(String(line), /is due in 95 s$/);
});

test('each machine with a newer version gets a line for the group that switches first', () => {
  const after = (switchInMs: number) => ({ version: 2, switchInMs });
  const groups = [
    { group: 'main', machineSwitches: { seats: after(590_000), purse: after(0) } },
    { group: 'shop', machineSwitches: { seats: after(90_000) } },
  ];
  assert.deepEqual(switchLines(groups), [
    'group main: machine purse switches to version 2 with its next command',
    'group shop: machine seats switches to version 2 in 90 s; you can roll back until then',
  ]);
});
