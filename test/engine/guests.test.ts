import assert from 'node:assert/strict';
import { test } from 'node:test';
import { jsonDraft } from '../../src/state/state-machine.js';
import { Cluster } from '../sim/cluster.js';

test('a guest answers a change of members once the others can do without the former ones', async () => {
  const cluster = await Cluster.start();
  await cluster.startGuest('guest', 'a');
  const { version } = await cluster.result(cluster.group('guest').members.remove('c'));
  assert.ok(cluster.group('guest').log.lastChosen > version);
});

test('guests have no vote, so they do not replace a majority', async () => {
  const cluster = await Cluster.start();
  for (const id of ['one', 'two', 'three']) await cluster.startGuest(id, 'a');
  cluster.kill('b');
  cluster.kill('c');
  for (const id of ['a', 'one']) {
    const { proposals, machines } = cluster.group(id);
    const calls = [
      proposals.submit({ machine: 'log', ...jsonDraft(1) }),
      machines.query('kv', { op: 'get', key: 'k' }),
    ];
    const answers = await cluster.answers<unknown>(calls);
    assert.deepEqual(
      answers.map(({ status }) => status),
      ['rejected', 'rejected'],
    );
  }
});

test('a guest stores little of the log, even while trimming is paused, and reads older changes of keys from its host', async () => {
  const cluster = await Cluster.start({ nodes: ['a'] });
  await cluster.startGuest('guest', 'a');
  const { checkpoints, log, proposals } = cluster.group('guest');
  await cluster.result(checkpoints.setRetention({ trimming: 'paused' }));
  const ids: number[] = [];
  while (ids.length < 25) {
    const put = jsonDraft({ op: 'put', key: 'k', value: `${ids.length}`.padEnd(60_000, 'x') });
    ids.push((await cluster.result(proposals.submit({ machine: 'kv', ...put }))).instanceId);
  }
  const [first = 0] = ids;
  await cluster.until('the guest has deleted the first one', () => cluster.disk('guest').first > first);
  assert.equal((await cluster.result(log.instance(first))).values[0]?.machine, 'kv');
});
