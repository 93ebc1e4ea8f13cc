// Lets the partitions of a consumer share their reads of the log.
//
// The log isn't indexed by partition, so a partition has to read all of its consumer's values to find its own. Eight partitions
// would read and decode a backlog eight times. Instead, a page is divided among all partitions when it's first read, and kept for
// a few seconds. The lender always picks the partition that is furthest behind, so they stay close together, and the others soon
// ask for the same page.
//
// This is only a cache. A partition that has fallen far behind reads the log again, and `nextBatch` checks afterwards that no
// value was dropped, whether the page is fresh or not.
import { clearTimeout, setTimeout } from 'node:timers';
import type { InstanceId, Millis } from '../../core/ids.js';
import type { InstanceView, ValueView } from '../../engine/views.js';
import { partitionOf } from './filters.js';
import type { Partition } from './partition.js';

/** A partition's values in consecutive instances. */
export interface PartitionPage {
  readonly items: readonly InstanceView[];
  /** The first instance after the page. */
  readonly next: InstanceId;
  /** The share of the cache that the page takes, with the values of all partitions. */
  readonly share?: number;
}

interface Page {
  readonly reader: string;
  readonly from: InstanceId;
  readonly next: InstanceId;
  readonly byPartition: readonly (readonly InstanceView[])[];
  readonly bytes: number;
}

type Read = () => Promise<Pick<PartitionPage, 'items' | 'next'>>;

/** How long a page is cached. This also limits how long a value stays in memory after it was erased. */
const KEPT_MS = 5000;
/** Estimated memory of a page, and of a value without its bytes. */
const PAGE_BYTES = 4096;
const VALUE_BYTES = 400;

/** Calls `callback` after this time, and returns a function that cancels that. */
type After = (ms: Millis, callback: () => void) => () => void;

/** A page must not keep its process alive. */
const afterUnlessIdle: After = (ms, callback) => {
  const timer = setTimeout(callback, ms).unref();
  return () => clearTimeout(timer);
};

/** The pages of all consumers on a node. */
export class SharedPages {
  readonly #bytesMax: number;
  readonly #after: After;
  /** Oldest first, each with the function that cancels its timer. */
  readonly #timers = new Map<Page, () => void>();
  readonly #byReader = new Map<string, Set<Page>>();
  /** By reader and first instance. */
  readonly #reading = new Map<string, Promise<Page>>();
  #bytes = 0;

  constructor(bytesMax: number, after = afterUnlessIdle) {
    this.#after = after;
    this.#bytesMax = bytesMax;
  }

  /** Returns the partition's values from this instance on. Unless a page has them, `read` must read those of all partitions. */
  async get(gid: string | null, partition: Partition, from: InstanceId, read: Read): Promise<PartitionPage> {
    const { name, streamPrefix, partitionCount, startedAt, index } = partition;
    // What the archive shows to a consumer depends on when it started.
    const reader = JSON.stringify([gid, name, streamPrefix, partitionCount, startedAt]);
    const page = this.#find(reader, from) ?? (await this.#readOnce(reader, from, partitionCount, read));
    const items = page.byPartition[index]?.filter(({ instanceId }) => instanceId >= from) ?? [];
    return { items, next: page.next, share: page.bytes / this.#bytesMax };
  }

  #find(reader: string, instance: InstanceId): Page | undefined {
    for (const page of this.#byReader.get(reader) ?? []) if (page.from <= instance && instance < page.next) return page;
    return undefined;
  }

  #readOnce(reader: string, from: InstanceId, partitionCount: number, read: Read): Promise<Page> {
    const key = `${reader}${from}`;
    const running = this.#reading.get(key);
    if (running !== undefined) return running;
    const reading = read()
      .then(({ items, next }) => this.#add({ reader, from, next, ...divided(items, partitionCount) }))
      .finally(() => this.#reading.delete(key));
    this.#reading.set(key, reading);
    return reading;
  }

  #add(page: Page): Page {
    this.#timers.set(
      page,
      this.#after(KEPT_MS, () => this.#remove(page)),
    );
    this.#byReader.set(page.reader, (this.#byReader.get(page.reader) ?? new Set<Page>()).add(page));
    this.#bytes += page.bytes;
    for (const oldest of this.#timers.keys()) {
      if (this.#bytes <= this.#bytesMax) break;
      this.#remove(oldest);
    }
    return page;
  }

  #remove(page: Page): void {
    this.#timers.get(page)?.();
    this.#timers.delete(page);
    const pages = this.#byReader.get(page.reader);
    if (pages?.delete(page) && pages.size === 0) this.#byReader.delete(page.reader);
    this.#bytes -= page.bytes;
  }
}

function divided(items: readonly InstanceView[], partitionCount: number): Pick<Page, 'byPartition' | 'bytes'> {
  const byPartition = Array.from({ length: partitionCount }, (): (InstanceView & { values: ValueView[] })[] => []);
  // A value is a view of the bytes that were read, and keeps all of them in memory.
  const buffers = new Set<ArrayBufferLike>();
  let bytes = PAGE_BYTES;
  for (const item of items) {
    for (const value of item.values) {
      const own = byPartition[partitionOf(value.stream ?? '', partitionCount)] ?? [];
      const last = own.at(-1);
      if (last?.instanceId === item.instanceId) last.values.push(value);
      else own.push({ ...item, values: [value] });
      buffers.add(value.valueJson.buffer);
      bytes += VALUE_BYTES + (value.metadataJson?.length ?? 0);
    }
  }
  for (const { byteLength } of buffers) bytes += byteLength;
  return { byPartition, bytes };
}
