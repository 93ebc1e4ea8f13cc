// Stops the store in the middle of operations of a simulated disk, and then cuts the power.
// only in test:all
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import type { SegmentStore } from '../../src/store/segments/segment-store.js';
import { one, record } from '../../src/testing/conformance/log-store-world.js';
import { LOSSES, LossyDisk } from '../world/lossy-disk.js';
import { crash, storeOn } from './crash.js';

/** More operations of the disk than a commit or a trim needs. */
const OPERATIONS = 30;

test('no acknowledged commit is lost by a crash in any fifth operation of the disk, and a loss of power after it', async () => {
  const commits = 60;
  const { operations } = await crash({ seed: 7, commits, stopAt: Number.POSITIVE_INFINITY, loss: 'killed' });
  for (let stopAt = 1; stopAt <= operations; stopAt += 5) {
    for (const loss of LOSSES) await crash({ seed: 7, commits, stopAt, loss });
  }
});

/** Commits a vote for each group that is large enough to get its own segment. */
async function vote(store: SegmentStore, ...groups: readonly string[]): Promise<void> {
  for (const group of groups) await store.commit(one(group, record(0, 'x'.repeat(70_000))));
}

/** Opens a store and runs `work`. Kills the process afterwards, unless the disk stops first, and returns the disk of the next one. */
async function killed(disk: LossyDisk, work: (store: SegmentStore) => Promise<void>): Promise<LossyDisk> {
  const store = storeOn(disk);
  await store.open();
  await work(store).catch((error: unknown) => {
    if (disk.stoppedIn === null) throw error;
  });
  // The store saves indexes in the background.
  await setImmediate();
  disk.stop();
  return disk.restarted('killed');
}

async function assertHasVote(disk: LossyDisk, group: string, when: string): Promise<void> {
  const store = storeOn(disk);
  await store.open();
  const { last, damage } = await store.load(group);
  assert.deepEqual([last?.instance, damage], [1, []], when);
  await store.close();
}

test('a segment whose removal was interrupted is not mistaken for one with a missing end', async () => {
  for (let operation = 1; operation <= OPERATIONS; operation++) {
    const disk = new LossyDisk(() => 0.5);
    const restarted = await killed(disk, async (store) => {
      await vote(store, 'idle', 'second', 'third');
      // With a later record, no state frame confirms the first one.
      await store.commit(one('idle', record(1, 'x'.repeat(70_000))));
      await vote(store, 'fourth', 'fifth');
      // The third segment goes first, so only its index shows that the second one is complete.
      await store.trim('third', 1);
      disk.stopAt = disk.operations + operation;
      await store.trim('second', 1);
    });
    await assertHasVote(restarted, 'idle', `killed at operation ${operation}`);
  }
});

test('an index that was not synced is not trusted', async () => {
  for (let operation = 1; operation <= OPERATIONS; operation++) {
    // The process is killed while it begins the second segment, and writes the index of the first one.
    const disk = new LossyDisk(() => 0.5);
    const restarted = await killed(disk, async (store) => {
      await vote(store, 'idle');
      disk.stopAt = disk.operations + operation;
      await vote(store, 'second');
    });
    // The next process removes the second segment, so only that index shows that the first one is complete.
    const last = await killed(restarted, async (store) => {
      await store.commit(one('idle', record(1, 'x'.repeat(70_000))));
      await vote(store, 'third', 'fourth');
      await store.trim('second', 1);
    });
    await assertHasVote(last.restarted('lost'), 'idle', `killed at operation ${operation}, and then lost power`);
  }
});

// The last flush may be in the memory of the system only. Each opening writes it again, so an interrupted one must not hide it.
test('data that a store returns survives a power loss, even if the previous open was interrupted', async () => {
  const writes = [0, 1, 2].map((instance) => record(instance, `value ${instance}`));
  /** Returns the instances that are there, or null when the disk stops. */
  const instancesOn = async (disk: LossyDisk, stopAt = Number.POSITIVE_INFINITY): Promise<number[] | null> => {
    disk.stopAt = stopAt;
    const store = storeOn(disk);
    try {
      await store.open();
      return (await store.read('main', 0, 10, 1000)).map(({ instance }) => instance);
    } catch (error) {
      if (disk.stoppedIn === null) throw error;
      return null;
    }
  };
  for (let commitStops = 1; commitStops < 12; commitStops++) {
    for (let openingStops = 1; openingStops < 8; openingStops++) {
      const first = new LossyDisk(() => 0.5);
      first.stopAt = commitStops;
      const store = storeOn(first);
      await store
        .open()
        .then(() => store.commit([{ group: 'main', writes }]))
        .catch(() => undefined);
      first.stop();
      const second = first.restarted('killed');
      await instancesOn(second, openingStops);
      second.stop();
      const third = second.restarted('killed');
      const seen = await instancesOn(third);
      third.stop();
      assert.deepEqual(await instancesOn(third.restarted('lost')), seen, `stopped at ${commitStops}, ${openingStops}`);
    }
  }
});
