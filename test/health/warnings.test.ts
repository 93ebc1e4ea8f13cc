// The warnings of `paxmesh status` and the dashboard, as the command prints them.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ConsumerStatus } from '../../packages/client/src/consumer.js';
import { warningLines } from '../../src/cli/warning-lines.js';
import type { ClusterNode, GroupReport, MachineActivity, ScrubPass } from '../../src/engine/views.js';
import { readConsumerWarnings, toleranceOf, type Warning, warningsOf } from '../../src/health/index.js';
import { member, node, report, storeWith } from './reports.js';

const NOW = Date.parse('2030-01-01T12:12:00Z');
const WELL = 'all is well (one node can fail without affecting writes)';

function linesOf(nodes: readonly ClusterNode[], ofConsumers: readonly Warning[] = []): readonly string[] {
  const cluster = { nodes, unreachableGroups: [] };
  return warningLines(warningsOf(cluster, ofConsumers, NOW), toleranceOf(cluster)).filter((line) => line !== '');
}

const allWith = (...reports: readonly GroupReport[]) => ['a', 'b', 'c'].map((id) => node(id, ...reports));

function withMachine(activity: Partial<MachineActivity>, applied = 7): GroupReport {
  const idle = { timers: 9, overdueTimers: 0, overdueMs: 0, migration: null, failures: 0, lastFailure: null };
  return report({ applied, machineActivity: { holds: { ...idle, ...activity } } });
}

const machineLines = (activity: Partial<MachineActivity>) => linesOf(allWith(withMachine(activity)));

test('a healthy cluster has no warnings', () => {
  assert.deepEqual(machineLines({}), [WELL]);
});

test('a busy node in an app is advised to move to serve, and one on its own to get more CPU', () => {
  const withLoop = (id: string, isBusy: boolean, isEmbedded: boolean): ClusterNode => ({
    ...node(id, report()),
    eventLoop: { lateShare: 0.6, isBusy, isEmbedded },
  });
  const nodes = [withLoop('a', true, true), withLoop('b', true, false), withLoop('c', false, true)];
  const [ofApp, ofServe, ...others] = warningsOf({ nodes, unreachableGroups: [] }, [], NOW).map((each) =>
    JSON.stringify(each),
  );
  assert.match(ofApp ?? '', /node a: the app often blocks the event loop.*paxmesh serve/);
  assert.match(ofServe ?? '', /node b: the event loop is often late.*a CPU core of its own/);
  assert.deepEqual(others, []);
});

test('a node that is down is named once for all its groups', () => {
  const groups = [report(), report({ group: 'shop' })];
  assert.deepEqual(linesOf([node('a', ...groups), node('b', ...groups), node('c')]), [
    'one thing needs attention (if one more node fails, writes stop)',
    'warning: node c does not answer',
    '  start it, or check the network between the nodes',
  ]);
});

test('a standby that is down needs no attention', () => {
  const members = [...report().members, member('d', { role: 'standby' })];
  const lines = linesOf([...allWith(report({ members })), node('d')]);
  assert.deepEqual(lines.slice(0, 2), [WELL, 'notice: node d does not answer']);
});

test('a majority that does not answer is one error, even if its links are still open', () => {
  const checks = [{ name: 'shop/quorum', ok: false, code: 'no-quorum', detail: 'only 1 of 3 is reachable' }] as const;
  const lines = linesOf([node('a', report(), report({ group: 'shop', checks })), node('b'), node('c')]);
  assert.deepEqual(lines.slice(0, 3), [
    'one thing needs attention',
    'error: groups main and shop: writes have stopped',
    '  a write needs 2 of 3 voters, but b and c cannot vote',
  ]);
});

test('a voter that answers counts as missing if it is halted, or lacks the group', () => {
  const shop = report({ group: 'shop' });
  const checks = [{ name: 'main/log', ok: false, code: 'halted', detail: 'its log differs' }] as const;
  assert.deepEqual(linesOf([node('a', report(), shop), node('b', report(), shop), node('c', report({ checks }))]), [
    '2 things need attention (if one more node fails, writes stop)',
    'warning: group shop: the group is not open on node c',
    'warning: group main: node c: its log differs',
    '  check its log',
  ]);
});

test('a scrub that has found damage, or is overdue, names its node', () => {
  const pass = { startedAt: '2029-12-30T00:00:00Z', bytes: 1, repaired: 0, unrepaired: 0 };
  const withScrub = (id: string, current: Partial<ScrubPass>, last: Partial<ScrubPass>): ClusterNode => ({
    ...node(id, report()),
    scrub: { current: { ...pass, progress: 0.5, ...current }, last: { ...pass, endedAt: pass.startedAt, ...last } },
  });
  const a = withScrub('a', { repaired: 1 }, { repaired: 2 });
  const b = withScrub('b', { unrepaired: 1 }, { unrepaired: 1 });
  const c = withScrub('c', { startedAt: '2029-12-12T00:00:00Z' }, { unrepaired: 2 });
  assert.deepEqual(linesOf([a, b, c]).slice(1), [
    'warning: nodes b and c: the scrub could not repair 3 errors',
    '  try again, and see the details: paxmesh scrub --url http://b,http://c',
    'warning: node c: no scrub has finished for two weeks',
    '  run one now: paxmesh scrub --url http://c',
    'notice: node a: repaired 3 errors in the store',
    '  replace the disk if a scrub finds more: paxmesh scrub --url http://a',
  ]);
});

test('a node without a cluster is not called well', () => {
  assert.equal(linesOf([])[1], 'error: group main: this node has not found its cluster yet');
});

test('a full store gets the advice of the group that fills it, in short lines that keep names whole', () => {
  const command = `paxmesh streams delete ${'a'.repeat(90)} --group events`;
  const full = 'the store is nearly full (81%)';
  const main = report({ store: storeWith(`${full}; ask events`) });
  const store = storeWith(`${full}; the oldest stream is "a; b: paxmesh streams "; delete streams: ${command}`);
  assert.deepEqual(linesOf(allWith(main, report({ group: 'events', store }))).slice(1), [
    `warning: nodes a, b and c: ${full}`,
    '  the oldest stream is "a; b: paxmesh streams "',
    '  delete streams:',
    `    ${command}`,
  ]);
});

test('stores that only differ in their figures get their advice once', () => {
  const fullOf = (percent: number, group: string) => {
    const command = `paxmesh retention --keep-bytes ${percent}000 --group ${group}`;
    return report({ store: storeWith(`the store is nearly full (${percent}%); it keeps ${percent} MB: ${command}`) });
  };
  const nodes = [node('a', fullOf(81, 't-1')), node('b', fullOf(82, 't-1')), node('c', fullOf(83, 't-2'))];
  assert.deepEqual(linesOf(nodes).slice(1), [
    'warning: node a: the store is nearly full (81%)',
    '  it keeps 81 MB: paxmesh retention --keep-bytes 81000 --group t-1',
    'warning: node b: the store is nearly full (82%)',
    '  see the advice for node a',
    'warning: node c: the store is nearly full (83%)',
    '  it keeps 83 MB: paxmesh retention --keep-bytes 83000 --group t-2',
  ]);
});

test('a full store counts against the nodes that can fail', () => {
  const full = report({ store: storeWith('the store is full: only 1 MB are left') });
  const [oneFull] = linesOf([node('a', report()), node('b', report()), node('c', full)]);
  assert.equal(oneFull, 'one thing needs attention (if one more node fails, writes stop)');
  assert.equal(linesOf(allWith(full))[0], 'one thing needs attention');
});

test('a loss that only one node has noticed is reported, and so is memory that is almost full', () => {
  const state = { bytes: 90 * 2 ** 20, bytesMax: 100 * 2 ** 20 };
  const aware = node('c', report({ store: storeWith('values-lost: no member can read instance 3') }));
  assert.deepEqual(linesOf([node('a', report()), { ...node('b', report()), state }, aware]).slice(1, 4), [
    'error: group main: values-lost: no member can read instance 3',
    '  keep your older backups, which might have these values',
    'warning: node b: the state uses 90 of 100 MB',
  ]);
});

test('a failure of a machine needs attention for an hour, and is only mentioned after that', () => {
  const lastFailure = { instanceId: 4711, time: '2030-01-01T12:00:00.000Z', type: 'expire', isTimer: true };
  assert.deepEqual(machineLines({ failures: 3, lastFailure }).slice(1, 3), [
    'warning: group main: machine holds failed on the expire timer 12 min ago',
    '  that was the last of 3 failures, in instance 4711',
  ]);
  const [, newest] = machineLines({ failures: 1, lastFailure: { ...lastFailure, time: '2030-01-01T12:11:59.500Z' } });
  assert.equal(newest, 'warning: group main: machine holds failed on the expire timer just now');
  const old = { instanceId: 5, time: '2030-01-01T09:00:00.000Z', type: null, isTimer: false };
  assert.deepEqual(machineLines({ failures: 1, lastFailure: old }), [
    WELL,
    'notice: group main: machine holds failed on a command 3 h ago',
    '  that was its only failure, in instance 5',
  ]);
});

test('overdue timers need attention', () => {
  const [, line] = machineLines({ overdueTimers: 1, overdueMs: 61_000 });
  assert.equal(line, 'warning: group main: machine holds has 1 overdue timer, up to 61 s late');
});

test('an index that has failed needs attention', () => {
  const [, line] = machineLines({ failedIndexes: ['users'] });
  assert.equal(line, "warning: group main: machine holds can't look anything up in an index of users");
});

test('a migration that runs is mentioned, and one that has failed needs attention', () => {
  const migrate = { kind: 'migrate', version: 2, node: null, failure: null } as const;
  const migrations = [
    { ...migrate, node: 'b' },
    { ...migrate, failure: 'migrate has thrown Error: a bug' },
  ] as const;
  assert.deepEqual(
    migrations.flatMap((migration) => machineLines({ migration }).slice(1, 3)),
    [
      'notice: group main: machine holds is being migrated to version 2 on b, and its commands wait',
      "warning: group main: machine holds can't be migrated to version 2, and keeps running as it is",
      '  migrate has thrown Error: a bug',
    ],
  );
});

test('consumers that fail, are trimmed or lag are named on all pages, and so is a group that cannot be read', async () => {
  const idle = { streamPrefix: '', machines: null, partitions: 4, next: 8, lagMs: 9, isTrimmed: false, failures: [] };
  const position = { size: 1, instanceId: 7, index: 0, stream: 'order/1', revision: 2 };
  const failures = [{ ...position, partition: 3, attempts: 5, error: 'no address', time: '' }];
  const pages: readonly (readonly ConsumerStatus[])[] = [
    [
      { ...idle, name: 'busy' },
      { ...idle, name: 'e mails', failures },
    ],
    [
      { ...idle, name: 'late', lagMs: 180_000 },
      { ...idle, name: 'old', isTrimmed: true },
    ],
  ];
  const warnings = await readConsumerWarnings(['main', 'shop'], async <Result>(path: string) => {
    if (path.includes('/main/')) throw new Error('the node is catching up');
    return (path.includes('after=') ? { items: pages[1], next: null } : { items: pages[0], next: 'e' }) as Result;
  });
  assert.deepEqual(linesOf(allWith(report()), warnings).slice(1, -1), [
    'error: group shop: consumer e mails fails at revision 2 of order/1',
    '  no address',
    "  deploy a fix, or skip the value: paxmesh consumers skip 'e mails' --partition 3 --group shop",
    'error: group shop: consumer old is stuck, because its next values were trimmed',
    '  skip them: paxmesh consumers reset old --from next --group shop',
    'warning: group main: the consumers could not be checked',
    '  the node is catching up',
    'warning: group shop: consumer late is 3 min behind',
  ]);
});
