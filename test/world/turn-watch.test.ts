import assert from 'node:assert/strict';
import { test } from 'node:test';
import { World } from './time.js';
import { TurnWatch } from './turn-watch.js';

function workForLong(): void {
  const before = process.cpuUsage();
  while (process.cpuUsage(before).user < 150_000) JSON.parse('[1]');
}

test('a long turn of a node is reported, and a second run names its work', () => {
  const node = new World(1).start('a');
  node.isServing = true;
  const run = (watch: TurnWatch): TurnWatch => {
    watch.begin(1, node);
    workForLong();
    watch.close();
    return watch;
  };
  const [turn] = run(new TurnWatch(run(new TurnWatch()).long)).long;
  assert.equal(turn?.node, 'a');
  assert.match(turn.work.join(), /turn-watch\.test\.js/);
});
