// A store that fails when a test says so.
import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import type { GroupApi } from '../../src/engine/api.js';
import { MemoryDisk, MemoryFiles } from '../../src/store/segments/memory-disk.js';
import { SegmentStore } from '../../src/store/segments/segment-store.js';
import { until } from '../until.js';
import { loneNode } from './single-node.js';

export class FailingStore extends SegmentStore {
  /** Why nothing works; null: everything does. */
  failure: string | null = null;
  beforeLoad: ((group: string) => Promise<void>) | null = null;
  openings = 0;
  /** Blocks wait for it. */
  gate: Promise<void> = Promise.resolve();

  #throwIfDown(): void {
    if (this.failure !== null) throw new Error(this.failure);
  }

  override async read(...args: Parameters<SegmentStore['read']>): ReturnType<SegmentStore['read']> {
    this.#throwIfDown();
    return super.read(...args);
  }

  override async commit(...args: Parameters<SegmentStore['commit']>): Promise<void> {
    this.#throwIfDown();
    return super.commit(...args);
  }

  override async load(...args: Parameters<SegmentStore['load']>): ReturnType<SegmentStore['load']> {
    const [group] = args;
    await this.beforeLoad?.(group);
    return super.load(...args);
  }

  override async open(): ReturnType<SegmentStore['open']> {
    this.openings++;
    this.#throwIfDown();
    return super.open();
  }

  override async putBlock(...args: Parameters<SegmentStore['putBlock']>): Promise<void> {
    await this.gate;
    this.#throwIfDown();
    return super.putBlock(...args);
  }
}

export const VALUE = { machine: 'log', encoding: 'utf8', bytes: Buffer.of(65) } as const;

/** Lets the next commit fail. */
export async function breakOnce(store: FailingStore, group: GroupApi): Promise<void> {
  store.failure = 'gone';
  group.proposals.submit(VALUE).catch(() => undefined);
  await until('the failure is noticed', () => !isStoreUp(group));
  store.failure = null;
}

export function isStoreUp(group: GroupApi): boolean {
  return group.status().store.available;
}

/** Started twice, so that the log of the first life is in the store and not in memory. */
export async function restartedNode(context: TestContext): Promise<{ group: GroupApi; store: FailingStore }> {
  const disk = new MemoryFiles();
  const { node: first } = await loneNode({ store: new SegmentStore(new MemoryDisk(disk)) });
  await first.group('main')?.proposals.submit(VALUE);
  first.close();
  const store = new FailingStore(new MemoryDisk(disk));
  const { node } = await loneNode({ store });
  context.after(() => node.close());
  const group = node.group('main');
  assert.ok(group !== undefined);
  await group.proposals.submit(VALUE);
  return { group, store };
}
