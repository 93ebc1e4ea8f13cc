// Random commands of BullMQ on its queues, beside snapshots, undone commands and malformed ones.
// only in test:all

import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { FEATURES } from '../../../scripts/all-features.js';
import { Random } from '../../../src/core/random.js';
import type { Applied } from '../../../src/state/state-machine.js';
import { TableState } from '../../../src/state/table-state.js';
import { bullmqCommand, malformed } from '../../../test/state/bullmq-commands.js';
import { codeOf, commandOf, EPOCH_MS, feeding, hold, restore, resultOf } from '../../../test/state/feed.js';

const feed = feeding('job');
const SEEDS = 15;

const textOf = (applied: Applied) => JSON.stringify(applied);
const ask = (store: TableState, query: readonly unknown[]) =>
  JSON.parse(JSON.stringify(store.query(JSON.stringify(query), { machine: 'job', timeMs: 0 })));
/** Returns the rows of a snapshot, whatever their order and lines. */
const rowsOf = async (store: TableState): Promise<readonly string[]> => {
  const [head = '', ...lines] = (await hold(store)()).toString().trimEnd().split('\n');
  const rows = lines.flatMap((line) => {
    const [kind, owner, ...ofTable] = JSON.parse(line) as unknown[];
    return ofTable.flatMap((name, at) => (at % 2 === 0 ? [JSON.stringify([kind, owner, name, ofTable[at + 1]])] : []));
  });
  return [head, ...rows.sort()];
};

describe('random commands on the queues of BullMQ', () => {
  it('are the same after a snapshot that was read while they changed', async () => {
    for (let seed = 1; seed <= SEEDS; seed++) {
      const random = new Random(seed);
      const store = new TableState(FEATURES);
      let timeMs = 0;
      const step = (stores: readonly TableState[]) => {
        timeMs += random.below(40);
        const command = bullmqCommand(random, EPOCH_MS + timeMs + random.below(20));
        const answers = stores.map((each) => textOf(feed(each, command, { timeMs })));
        for (const each of answers) assert.equal(each, answers[0], `seed ${seed}: ${JSON.stringify(command)}`);
      };
      for (let count = 0; count < 400; count++) step([store]);
      const read = hold(store);
      const before = await rowsOf(store);
      const kept: Parameters<typeof feed>[1][] = [];
      for (let count = 0; count < 100; count++) {
        timeMs += 10;
        kept.push([bullmqCommand(random, EPOCH_MS + timeMs), timeMs]);
        feed(store, (kept.at(-1) as [unknown, number])[0], { timeMs });
      }
      const copy = new TableState(FEATURES);
      await restore(copy, await read(), { pieceBytes: 1 << 16 });
      assert.deepEqual(await rowsOf(copy), before, `seed ${seed}`);
      for (const [command, at] of kept as [unknown, number][]) feed(copy, command, { timeMs: at });
      assert.equal(copy.digest(), store.digest(), `seed ${seed}`);
      for (let count = 0; count < 200; count++) step([store, copy]);
      assert.equal(copy.digest(), store.digest(), `seed ${seed}`);
    }
  });

  it('are in a snapshot as they were when it began, although they change before each of its parts', async () => {
    for (let seed = 1; seed <= SEEDS; seed++) {
      const random = new Random(seed);
      const store = new TableState(FEATURES);
      let timeMs = 0;
      const step = () => {
        timeMs += 20;
        feed(store, bullmqCommand(random, EPOCH_MS + timeMs), { timeMs });
      };
      for (let count = 0; count < 400; count++) step();
      const before = await rowsOf(store);
      const parts: Uint8Array[] = [];
      for await (const part of store.snapshot()) {
        parts.push(part);
        for (let count = 0; count < 50; count++) step();
      }
      const copy = new TableState(FEATURES);
      await restore(copy, Buffer.concat(parts), { pieceBytes: 1 << 16 });
      assert.deepEqual(await rowsOf(copy), before, `seed ${seed}`);
    }
  });

  it('are as before when commands are undone', async () => {
    for (let seed = 1; seed <= SEEDS; seed++) {
      const random = new Random(seed);
      const store = new TableState(FEATURES);
      const next = (count: number) => bullmqCommand(random, EPOCH_MS + count * 20);
      for (let count = 0; count < 300; count++) feed(store, next(count), { timeMs: count * 20 });
      const copy = new TableState(FEATURES);
      await restore(copy, await hold(store)(), { pieceBytes: 1 << 16 });
      const rows = await rowsOf(store);
      const mark = store.tables.begin();
      for (let count = 300; count < 400; count++) {
        store.run(commandOf('job', next(count)), { instance: 0, index: 0, timeMs: 299 * 20 });
      }
      store.tables.undo(mark);
      assert.deepEqual(await rowsOf(store), rows, `seed ${seed}`);
      // Lists that are derived from the rows must be as before, too.
      for (let count = 400; count < 500; count++) {
        const [command, timeMs] = [next(count), count * 20];
        assert.equal(textOf(feed(store, command, { timeMs })), textOf(feed(copy, command, { timeMs })), `seed ${seed}`);
      }
    }
  });

  it('are as before after a malformed command', async () => {
    let refused = 0;
    for (let seed = 1; seed <= SEEDS; seed++) {
      const random = new Random(seed);
      const store = new TableState(FEATURES);
      for (let count = 0; count < 300; count++) {
        const timeMs = count * 20;
        const command = bullmqCommand(random, EPOCH_MS + timeMs);
        const wrong = malformed(random, command);
        const digest = store.digest();
        const applied = feed(store, wrong, { timeMs });
        JSON.stringify(applied);
        if (codeOf(applied) !== null) {
          refused += 1;
          assert.equal(store.digest(), digest, JSON.stringify(wrong));
        }
        feed(store, command, { timeMs });
      }
      const copy = new TableState(FEATURES);
      await restore(copy, await hold(store)(), { pieceBytes: 1 << 16 });
      assert.deepEqual(await rowsOf(copy), await rowsOf(store), `seed ${seed}`);
      assert.equal(copy.stateBytes, store.stateBytes, `seed ${seed}`);
    }
    assert.ok(refused > 1000, String(refused));
  });

  it('change in the same way for a list as for one command after the other', async () => {
    const eventsOf = (store: TableState) => {
      const events = ['bull:a', 'bull:b'].flatMap((queue) => ask(store, ['events', queue, '0-0']) ?? []);
      return (events as [string, unknown][]).map(([, fields]) => fields);
    };
    const otherRowsOf = async (store: TableState) => (await rowsOf(store)).filter((row) => /^\["(?!event)/.test(row));
    for (let seed = 1; seed <= SEEDS; seed++) {
      const random = new Random(seed);
      const [together, alone] = [new TableState(FEATURES), new TableState(FEATURES)];
      for (let timeMs = 0; timeMs < 3000; timeMs += 100) {
        const next = () => bullmqCommand(random, EPOCH_MS + timeMs + random.below(2));
        const commands = Array.from({ length: 20 }, next);
        resultOf(feed(together, commands, { timeMs }));
        for (const command of commands) resultOf(feed(alone, command, { timeMs }));
        assert.deepEqual(eventsOf(together), eventsOf(alone), `seed ${seed}`);
      }
      assert.deepEqual(await otherRowsOf(together), await otherRowsOf(alone), `seed ${seed}`);
    }
  });
});
