// Stops a run of commits at one operation of the disk, continues after a restart, cuts the power somewhere, and checks what is left.
import { setImmediate } from 'node:timers/promises';
import { Random } from '../../src/core/random.js';
import { SegmentStore } from '../../src/store/segments/segment-store.js';
import { CommitRun, digestOf, mustHold, Workload } from '../../src/testing/conformance/commit-run.js';
import { type Loss, LossyDisk, type Operation } from '../world/lossy-disk.js';

const SEGMENT_BYTES = 64 * 1024;

export interface Crash {
  readonly seed: number;
  readonly commits: number;
  /** The operation at which the machine stops, counted from 1. */
  readonly stopAt: number;
  readonly loss: Loss;
}

export interface Outcome {
  /** Null when the run ended before. */
  readonly operation: Operation | null;
  readonly operations: number;
}

/** Rejects when something acknowledged is missing, or when the store cannot be used afterwards. */
export async function crash({ seed, commits, stopAt, loss }: Crash): Promise<Outcome> {
  const random = new Random(seed + stopAt);
  const run = new CommitRun(new Workload(seed));
  const first = new LossyDisk(() => random.next());
  await stopped(run, first, commits, stopAt);
  // What the second run finds may be in the memory of the system only, and a loss of power takes that.
  const second = first.restarted(loss);
  await stopped(run, second, commits, 1 + random.below(2 * commits));
  const after = second.restarted(random.below(2) === 0 ? 'lost' : 'torn');
  const seen = await check(after, run.allowed);
  after.stop();
  // Data that the store has returned must also survive a loss of power right after it.
  await check(after.restarted('lost'), [seen]);
  // Nothing above waits for a timer. Without a turn of the event loop the stores of all runs would stay in memory.
  await setImmediate();
  return { operation: first.stoppedIn, operations: first.operations };
}

async function stopped(run: CommitRun, disk: LossyDisk, commits: number, stopAt: number): Promise<void> {
  disk.stopAt = stopAt;
  const failure = await run.go(storeOn(disk), commits);
  if (disk.stoppedIn === null && failure !== null) throw failure;
}

export function storeOn(disk: LossyDisk): SegmentStore {
  const pause = async (): Promise<void> => {
    await setImmediate();
    // A stopped machine must not retry.
    if (disk.stoppedIn !== null) await new Promise(() => undefined);
  };
  return new SegmentStore(disk, { segmentBytes: SEGMENT_BYTES, pause });
}

/** Opens the store, compares its content and commits once more. Returns the new content. */
async function check(disk: LossyDisk, allowed: readonly string[]): Promise<string> {
  const store = storeOn(disk);
  await store.open();
  await mustHold(store, allowed);
  await store.commit([{ group: 'later', writes: [{ type: 'variable', name: 'n', json: '1' }] }]);
  return digestOf(store);
}
