// Checks that the options of the plugin follow the rules for the settings of `serve`, and that errors name the option.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { PaxmeshOptions, StateMachine } from 'paxmesh';
import { configFrom } from '../../src/embed/options.js';
import { machinesOf } from '../../src/node/machines.js';
import { host } from './hosts.js';
import { Inventory } from './inventory.js';

const NODE = { node: 'a', members: 'a=http://127.0.0.1:3000,b=http://127.0.0.1:3001' };

test('options have the same effect as the settings of serve', () => {
  const config = configFrom({
    node: 'a',
    urlAdvertised: 'https://a.test',
    members: [
      { id: 'a', url: 'https://a.test' },
      { id: 'b', url: 'https://b.test:8443' },
    ],
    seeds: ['https://c.test'],
    groups: ['main', 'orders'],
    store: 'embedded:./data',
    leaseMs: 2000,
    timeoutMs: 300,
    valueBytesMax: 1000,
    clusterSecret: 'hunter2-and-then-some',
    tokens: ['ops:admin:one-of-the-tokens', 'eyes:read:another-of-the-tokens'],
  });
  const { node, urlAdvertised, members, seeds, groups, store, leaseMs, timeoutMs, valueBytesMax, clusterSecrets } =
    config;
  assert.deepEqual(
    { node, urlAdvertised, members, seeds, groups, store, leaseMs, timeoutMs, valueBytesMax, clusterSecrets },
    {
      node: 'a',
      urlAdvertised: 'https://a.test',
      members: [
        { id: 'a', url: 'https://a.test' },
        { id: 'b', url: 'https://b.test:8443' },
      ],
      seeds: ['https://c.test'],
      groups: ['main', 'orders'],
      store: 'embedded:./data',
      leaseMs: 2000,
      timeoutMs: 300,
      valueBytesMax: 1000,
      clusterSecrets: ['hunter2-and-then-some'],
    },
  );
  assert.deepEqual(
    config.tokens.map(({ name, role }) => `${name} ${role}`),
    ['ops admin', 'eyes read'],
  );
});

test('absent options have the defaults of serve, and the address comes from the members', () => {
  const { urlAdvertised, groups, store, leaseMs, timeoutMs, valueBytesMax, clusterSecrets } = configFrom(NODE);
  assert.deepEqual(
    { urlAdvertised, groups, store, leaseMs, timeoutMs, valueBytesMax, clusterSecrets },
    {
      urlAdvertised: 'http://127.0.0.1:3000',
      groups: ['main'],
      store: 'embedded:.paxmesh/a',
      leaseMs: 10_000,
      timeoutMs: 5000,
      valueBytesMax: 10_485_760,
      clusterSecrets: [],
    },
  );
});

test('without members, a node is a cluster of one', () => {
  const { node, members, store } = configFrom({});
  assert.deepEqual([node, members.map(({ id }) => id), store], ['a', ['a'], 'embedded:.paxmesh/a']);
});

const OPEN = { ...NODE, urlAdvertised: 'http://10.0.0.1:3000' };
const REFUSED: readonly (readonly [string, object, RegExp])[] = [
  ['no id', { members: NODE.members }, /^paxmesh: node is missing/],
  ['an id with capitals', { ...NODE, node: 'A', urlAdvertised: 'http://127.0.0.1:1' }, /^paxmesh: node: "A"/],
  ['no address', { node: 'a', seeds: 'http://127.0.0.1:1' }, /^paxmesh: urlAdvertised is missing/],
  ['no node to join', { node: 'd', urlAdvertised: 'http://127.0.0.1:4', join: true }, /^paxmesh: join: true needs/],
  ['an address with a path', { ...NODE, urlAdvertised: 'http://127.0.0.1:1/x' }, /^paxmesh: urlAdvertised must/],
  ['no address at all', { ...NODE, urlAdvertised: 'here' }, /^paxmesh: urlAdvertised must/],
  ['a lease that is too short', { ...NODE, leaseMs: 999 }, /^paxmesh: leaseMs: "999"/],
  ['half a millisecond', { ...NODE, timeoutMs: 0.5 }, /^paxmesh: timeoutMs/],
  ['no number', { ...NODE, valueBytesMax: Number.NaN }, /^paxmesh: valueBytesMax/],
  ['a list in a list', { ...NODE, groups: ['main,other'] }, /^paxmesh: groups must be an array/],
  ['something else in a list', { ...NODE, seeds: [7] }, /^paxmesh: seeds must be an array/],
  ['something else', { ...NODE, node: { id: 'a' } }, /^paxmesh: node must be/],
  [
    'a name that is not known',
    { ...NODE, leasems: 2000 },
    /^paxmesh: leasems is not an option \(did you mean leaseMs\?\)/,
  ],
  ['an address to listen on', { ...NODE, listen: '127.0.0.1:1' }, /^paxmesh: listen is not an option$/],
  ['a store that forgets', { ...NODE, store: 'memory:' }, /^paxmesh: store memory: .*allowUnsafeStore: true/],
  [
    'others without a secret',
    OPEN,
    /^paxmesh: urlAdvertised 10\.0\.0\.1 .* clusterSecret and tokens, or add insecure: true/,
  ],
  ['others, the API closed', { ...OPEN, http: false }, /set clusterSecret, or add/],
  ['a bad token', { ...NODE, tokens: 'ops:chief:hunter2' }, /^paxmesh: tokens must be/],
];

test('an invalid option is refused in one line that names it and contains no secret', () => {
  for (const [what, options, line] of REFUSED) {
    assert.throws(
      () => configFrom(options as PaxmeshOptions),
      (error: Error) => {
        assert.equal(error.name, 'ConfigError', what);
        assert.match(error.message, line, what);
        assert.doesNotMatch(error.message, /\n|hunter2|PAXMESH/, what);
        return true;
      },
    );
  }
  assert.equal(configFrom({ ...OPEN, insecure: true }).insecure, true);
  assert.equal(configFrom({ ...OPEN, http: false, clusterSecret: 'of-16-characters' }).tokens.length, 0);
});

test('with several groups, machines must be functions that create one for each group', () => {
  const own = new Inventory();
  assert.deepEqual(machinesOf(['main'], [own])('main'), [own]);
  assert.throws(() => machinesOf(['main', 'b'], [own]), /^ConfigError: paxmesh: machines: with several groups/);
  const made: string[] = [];
  const of = machinesOf(
    ['main', 'b'],
    [
      (group) => {
        made.push(group);
        return new Inventory();
      },
    ],
  );
  assert.deepEqual(made, ['main', 'b']);
  assert.notEqual(of('main')[0], of('b')[0]);
  assert.deepEqual(made, ['main', 'b']);
  assert.notEqual(of('b')[0], of('b')[0], 'a group that was removed and added again has another state');
  assert.equal(of('added').length, 1);
  assert.throws(() => machinesOf(['main', 'b'], [() => own]), /the same inventory is listed twice/);
});

test('invalid machines are refused', () => {
  const apply = () => ({ result: null });
  const refused: readonly (readonly [unknown, RegExp])[] = [
    [{ name: 'kv', apply }, /the name kv is taken/],
    [{ name: 'lock', apply }, /the name lock is taken/],
    [{ name: 'log', apply }, /the name log is taken/],
    [{ name: '$mine', apply }, /the name "\$mine" must have/],
    [{ name: 'Mine', apply }, /begin with a letter/],
    [{ apply }, /begin with a letter/],
    [{ name: 'mine' }, /mine has no method apply/],
    [{ name: 'mine', apply, snapshot: () => [] }, /mine needs both snapshot and restore/],
    [{ name: 'mine', apply, shadow: () => new Inventory() }, /mine has a shadow but no snapshot/],
    [{ name: 'mine', apply, checkpointInstance: () => 5, due: apply }, /has checkpointInstance and due, so it needs/],
    [Object.assign(new Inventory(), { shadow: new Inventory() }), /the shadow of inventory must be a function/],
    [Inventory, /Inventory is a class; pass new Inventory\(\)/],
    [null, /must contain state machines/],
    [() => undefined, /returned undefined for the group main; it must return a state machine for each group/],
  ];
  for (const [machine, line] of refused) assert.throws(() => machinesOf(['main'], [machine as StateMachine]), line);
  const two = [
    { name: 'mine', apply },
    { name: 'mine', apply },
  ];
  assert.throws(() => machinesOf(['main'], two), /the name mine is taken/);
  assert.throws(() => machinesOf(['main'], {} as never), /must be an array/);
});

test('invalid options are refused when the plugin is registered', async () => {
  await assert.rejects(host({ leaseMs: 1 }), { name: 'ConfigError' });
  await assert.rejects(host({ machines: [Inventory as never] }), { name: 'ConfigError' });
  await assert.rejects(host({ prefix: 'api/' }), /prefix must be a path/);
});

test('a fourth server that names only the first three is told which option to set', async () => {
  const members = 'a=http://127.0.0.1:1,b=http://127.0.0.1:2';
  const app = await host({ node: 'd', urlAdvertised: 'http://127.0.0.1:4', members });
  await assert.rejects(async () => app.ready(), {
    name: 'ConfigError',
    message: /^paxmesh: members does not include this node \(d\); add d=URL, or set seeds if it will be added/,
  });
});
