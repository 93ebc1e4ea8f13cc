// What the tests of log stores need.
import type { Ballot } from '../../core/ballot.js';
import type { RecordWrite } from '../../core/effects.js';
import type { InstanceId } from '../../core/ids.js';
import type { GroupWrites, LogStore } from '../../engine/log-store.js';
import type { RegisterTest } from './register.js';

/** Storage that outlives processes. */
export interface Medium {
  /** Returns a new process' view of the data, which is not open yet. */
  store(): LogStore;
  destroy(): Promise<void>;
}

/** Lets the tests damage data that no store has open. */
export interface FragileMedium extends Medium {
  /** Changes a byte of the record, or of the promise. */
  flipRecord(group: string, instance: InstanceId): Promise<void>;
  flipPromise(group: string): Promise<void>;
  /** Removes the record without a trace. */
  loseRecord(group: string, instance: InstanceId): Promise<void>;
  /** The same for a block of a checkpoint. */
  flipBlock(group: string, name: string, index: number): Promise<void>;
  loseBlock(group: string, name: string, index: number): Promise<void>;
  /** Returns how many bytes the blocks of checkpoints take. */
  blockBytes(): Promise<number>;
}

export function ballot(round: number, node = 'a'): Ballot {
  return { round, node };
}

export function bytesOf(text: string): Uint8Array {
  return new TextEncoder().encode(text);
}

export function record(instance: InstanceId, text: string, more: Partial<RecordWrite> = {}): RecordWrite {
  const value = { id: `a~1/${instance}`, bytes: bytesOf(text) };
  return { type: 'record', instance, ballot: ballot(1), chosen: false, checksum: instance * 7, value, ...more };
}

export function records(from: InstanceId, to: InstanceId): RecordWrite[] {
  return Array.from({ length: to - from + 1 }, (_, index) => record(from + index, `value ${from + index}`));
}

export function one(group: string, ...writes: GroupWrites['writes']): GroupWrites[] {
  return [{ group, writes }];
}

export function textOf(bytes: Uint8Array): string {
  return new TextDecoder().decode(bytes);
}

/** All value texts from `from` on. */
export async function textsOf(store: LogStore, group: string, from = 0, limit = 1000): Promise<string[]> {
  const found = await store.read(group, from, limit, Number.MAX_SAFE_INTEGER);
  return found.map((entry) => textOf(entry.value.bytes));
}

export async function blockOf(store: LogStore, group: string, name: string, index: number): Promise<string | null> {
  const bytes = await store.readBlock(group, name, index);
  return bytes === null ? null : Buffer.from(bytes).toString();
}

/** Returns a closed store with instances 0 to 9 and a checkpoint variable in `main`, and another group. */
export async function logOfTen<Kind extends Medium>(world: StoreWorld<Kind>): Promise<Kind> {
  const medium = await world.medium();
  const store = await world.opened(medium);
  for (let instance = 0; instance < 10; instance++) {
    await store.commit(
      one('main', { type: 'promise', ballot: ballot(instance + 1) }, record(instance, `value ${instance}`)),
    );
  }
  await store.commit([
    { group: 'main', writes: [{ type: 'variable', name: 'checkpoint', json: '{"version":4}' }] },
    { group: 'other', writes: [record(0, 'unharmed')] },
  ]);
  await store.close();
  return medium;
}

/** The media and stores of one test. */
export class StoreWorld<Kind extends Medium = Medium> {
  readonly #newMedium: () => Promise<Kind>;
  readonly #media: Kind[] = [];
  readonly #stores: LogStore[] = [];

  constructor(newMedium: () => Promise<Kind>) {
    this.#newMedium = newMedium;
  }

  /** Returns `test`, which removes everything after each test. */
  cleaning(test: RegisterTest): RegisterTest {
    return (name, run) =>
      test(name, async () => {
        try {
          await run();
        } finally {
          for (const store of this.#stores.splice(0)) await store.close();
          for (const medium of this.#media.splice(0)) await medium.destroy();
        }
      });
  }

  async medium(): Promise<Kind> {
    const medium = await this.#newMedium();
    this.#media.push(medium);
    return medium;
  }

  async opened(medium: Medium): Promise<LogStore> {
    const store = medium.store();
    this.#stores.push(store);
    await store.open();
    return store;
  }

  /** Ends this process' view and starts the next one. */
  async restarted(store: LogStore, medium: Medium): Promise<LogStore> {
    await store.close();
    return this.opened(medium);
  }
}
