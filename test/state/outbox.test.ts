import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FEATURES } from '../../src/features/index.js';
import { APPEND_EVENTS } from '../../src/state/outbox.js';
import { TableState } from '../../src/state/table-state.js';

const COMMAND = { ...APPEND_EVENTS, id: { origin: '$', sequence: 0 }, machine: 'stream', key: null, ifMaster: null };

/** Returns a state in which each even instance has added an event, and the next one has appended it. */
function stateAfter(instances: number): TableState {
  const state = new TableState(FEATURES);
  for (let instance = 0; instance < instances; instance += 2) {
    state.outbox.add({ instance, index: 0, machine: 'm', isOfTimer: false, events: [['s', 'json', '1', null]] });
    const mark = state.tables.begin();
    state.run(COMMAND, { instance: instance + 1, index: 0, timeMs: 0 });
    const changes = state.tables.changesSince(mark, [], 1);
    state.tables.undo(mark);
    state.begin(instance + 1, 0);
    state.setRows(changes, []);
  }
  return state;
}

test('the instance with the events of a command is exact for recent ones, and never too early for old ones', () => {
  const END = 20_000;
  const { outbox } = stateAfter(END);
  for (let instance = 0; instance < END; instance += 2) {
    const at = outbox.completedAt(instance, 's');
    assert.ok(at > instance && at < END, `${at} for ${instance}`);
    if (instance >= END - 1000) assert.equal(at, instance + 1);
  }
});

test('a node that has restored a checkpoint still knows by when old events were appended', async () => {
  const restored = new TableState(FEATURES);
  (await restored.restore(stateAfter(10).snapshot()))(20);
  assert.deepEqual([restored.outbox.completedAt(4, 's'), restored.outbox.completedAt(15, 's')], [9, 15]);
});
