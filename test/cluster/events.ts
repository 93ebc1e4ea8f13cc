// Writes events to a few streams, deletes and truncates some of them, and compares what every kind of reader gets with what was written.
// The simulated world and `npm run chaos -- ledger` use it to show that readers don't notice when old values move into pages.
//
// There's one writer, and each of its transactions also appends to the journal, a stream that's never cut. So the events have a known
// order, the journal's revision tells whether a transaction was applied, and a follower knows when it has reached the end.
import { isDeepStrictEqual } from 'node:util';
import { isPaxmeshError, isTransient } from '../../packages/client/src/errors.js';
import { Paxmesh } from '../../packages/client/src/index.js';
import type { Random } from '../../src/core/random.js';
import { throwUnlessOutage } from './ledger.js';
import { pause } from './node-process.js';

export const UNCHANGED = 'every live event stays readable';
const NEVER_SILENT = 'a consumer never misses events in silence';
const ONLY_LAST_MARK = 'beyond the limits, only the last mark of a deleted stream is left';

export const ALL = 'event/';
/** These streams are never deleted or truncated. */
export const WHOLE = 'event/whole/';
export const ORDERS = `${WHOLE}orders`;
const JOURNAL = `${WHOLE}journal`;
const CARTS = ['event/cart/1', 'event/cart/2', 'event/cart/3'];
const STREAMS = [JOURNAL, ORDERS, ...CARTS];
const VALUE_BYTES_MAX = 400;
/** Longer than any outage. */
const LONG_TIMEOUT_MS = 180_000;
const RETRY_MS = 200;

/** An event or a deletion mark, as any reader shows it. */
interface Shown {
  readonly stream: string;
  readonly revision: number;
  readonly instanceId: number;
  readonly time: string | null;
  readonly value: unknown;
  readonly metadata?: Readonly<Record<string, string>> | undefined;
  readonly deleted?: true | undefined;
}

interface Written extends Omit<Shown, 'instanceId' | 'time'> {
  /** Null until its transaction is acknowledged. */
  commit: Pick<Shown, 'instanceId' | 'time'> | null;
  /** Set before the command that ends it is sent. */
  isDead: boolean;
}

/** A consumer that has handled its first batch, and isn't running. */
export interface PausedConsumer {
  readonly name: string;
  readonly streamPrefix: string;
  /** The events that were dead by then. It could have had all others. */
  readonly excused: ReadonlySet<Written>;
  readonly handled: Set<Written>;
}

type Check = (holds: boolean, message: string) => void;

/** Returns the ids of the events whose value or metadata is in this text. */
export const eventsIn = (text: string): ReadonlySet<string> => new Set(text.match(/event\/[a-z\d/]+@\d+;/g));

const idOf = ({ stream, revision }: Pick<Shown, 'stream' | 'revision'>): string => `${stream}@${revision};`;

/** Runs `work` with a client that only talks to this server. An ordinary one would hide its mistakes by asking another. */
export async function through<Result>(
  url: string,
  options: { readonly group: string; readonly token?: string },
  work: (paxmesh: Paxmesh) => Promise<Result>,
): Promise<Result> {
  const pinned: typeof fetch = (input, init) => fetch(String(input).replace(/^https?:\/\/[^/]+/, url), init);
  const closing = new AbortController();
  try {
    return await work(
      new Paxmesh({ ...options, urls: url, fetch: pinned, timeoutMs: LONG_TIMEOUT_MS, signal: closing.signal }),
    );
  } finally {
    closing.abort();
  }
}

export class Events {
  readonly counts = { events: 0, cuts: 0, 'complete consumers': 0, 'trimmed consumers': 0 };
  readonly #random: Random;
  readonly #check: Check;
  /** In the order of the log. */
  readonly #all: Written[] = [];
  readonly #places = new Map<string, number>();
  #consumers = 0;

  constructor(random: Random, check: Check) {
    this.#random = random;
    this.#check = check;
  }

  get firstInstance(): number {
    return this.#all[0]?.commit?.instanceId ?? Number.POSITIVE_INFINITY;
  }

  get deadIds(): readonly string[] {
    return this.#all.filter(({ isDead }) => isDead).map(idOf);
  }

  // ------------------------------------------------------------------------------------ writing

  /** Commits a random change. Like the other writes, it outlasts every outage, and only one of them can run at a time. */
  async write(paxmesh: Paxmesh): Promise<void> {
    const random = this.#random;
    const cart = this.#pick(CARTS);
    const live = this.#liveIn(cart);
    const kind = live.length === 0 ? -1 : random.below(8);
    if (kind === 0) return this.#truncate(paxmesh, cart, this.#pick(live).revision);
    const streams = Array.from({ length: 1 + random.below(4) }, () => this.#pick([ORDERS, ...CARTS]));
    await this.#commit(paxmesh, streams, random.below(VALUE_BYTES_MAX), kind === 1 ? cart : null);
  }

  appendOrder(paxmesh: Paxmesh, bytes: number): Promise<void> {
    return this.#commit(paxmesh, [ORDERS], bytes, null);
  }

  /** Leaves a stream that was deleted twice. */
  async deleteTwice(paxmesh: Paxmesh): Promise<void> {
    const cart = this.#pick(CARTS);
    await this.#commit(paxmesh, [cart, cart], 0, null);
    await this.#commit(paxmesh, [cart], 0, cart);
    await this.#commit(paxmesh, [], 0, cart);
  }

  async #commit(paxmesh: Paxmesh, streams: readonly string[], bytes: number, deleted: string | null): Promise<void> {
    const [first, revision] = [this.#all.length, this.#revisionOf(JOURNAL)];
    if (deleted !== null) {
      this.#end(deleted, () => true);
      this.#add(deleted, null);
    }
    for (const stream of streams) this.#add(stream, bytes);
    this.#add(JOURNAL, 0);
    const added = this.#all.slice(first);
    // If the condition fails, an earlier attempt was applied.
    await insist(() => {
      const transaction = paxmesh.transact().ifRevision(JOURNAL, revision);
      for (const { stream, value, metadata, deleted } of added) {
        if (deleted) transaction.deleteStream(stream);
        else transaction.append(stream, value, metadata && { metadata });
      }
      return transaction.commit();
    });
    const [last] = (await insist(() => paxmesh.stream(JOURNAL).read({ from: revision + 1 }))).values;
    this.#check(last !== undefined, `${UNCHANGED}: the journal lacks its new revision ${revision + 1}`);
    for (const event of added) event.commit = { instanceId: last?.instanceId ?? -1, time: last?.time ?? null };
    this.counts.events += added.length;
  }

  async #truncate(paxmesh: Paxmesh, stream: string, before: number): Promise<void> {
    this.#end(stream, ({ deleted, revision }) => !deleted && revision < before);
    await insist(() => paxmesh.stream(stream).truncate(before));
  }

  /** Adds a value of this size, or with null, a mark. */
  #add(stream: string, bytes: number | null): void {
    const revision = this.#revisionOf(stream) + 1;
    const id = idOf({ stream, revision });
    const metadata = this.#random.below(3) === 0 ? undefined : { trace: id };
    const content =
      bytes === null ? { value: null, deleted: true as const } : { value: id.padEnd(bytes, 'v'), metadata };
    this.#places.set(id, this.#all.push({ stream, revision, ...content, commit: null, isDead: false }) - 1);
  }

  #end(stream: string, ends: (event: Written) => boolean): void {
    for (const event of this.#all) if (event.stream === stream && ends(event)) event.isDead = true;
    this.counts.cuts++;
  }

  #revisionOf(stream: string): number {
    return this.#all.findLast((event) => event.stream === stream)?.revision ?? 0;
  }

  #liveIn(stream: string): readonly Written[] {
    return this.#acknowledged.filter((event) => event.stream === stream && !event.isDead && !event.deleted);
  }

  get #acknowledged(): readonly Written[] {
    return this.#all.filter(({ commit }) => commit !== null);
  }

  #pick<Item>(items: readonly Item[]): Item {
    return items[this.#random.below(items.length)] as Item;
  }

  // ------------------------------------------------------------------------------------ reading

  /** Reads in a random way. It can run during writes and faults. */
  async audit(paxmesh: Paxmesh, who: string): Promise<void> {
    const old = this.#pick(this.#liveIn(JOURNAL));
    await this.#pick([
      () => this.#read(paxmesh, who, JOURNAL),
      () => this.#read(paxmesh, who, ORDERS),
      () => this.#watch(paxmesh, who, old),
      () => this.#follow(paxmesh, who, 'earliest'),
      () => this.#follow(paxmesh, who, old.commit?.instanceId ?? 0),
    ])();
  }

  /** Reads every stream. No write may be in flight, here and in the methods that follow. */
  async readStreams(paxmesh: Paxmesh, who: string, except?: string): Promise<void> {
    for (const stream of STREAMS) if (stream !== except) await this.#read(paxmesh, who, stream);
  }

  /** Reads and follows everything. If `areCutsOld`, the log must have been trimmed past all deletions and truncations. */
  async verify(paxmesh: Paxmesh, who: string, areCutsOld = false): Promise<void> {
    await this.readStreams(paxmesh, who);
    const dead = (await this.#follow(paxmesh, who, 'earliest')).find(({ isDead }) => isDead);
    this.#check(
      !areCutsOld || dead === undefined,
      `${ONLY_LAST_MARK}: a follower on ${who} gets ${dead && idOf(dead)}`,
    );
  }

  /** Starts each kind of reader in the middle of the events. Clocks can be wrong, so a time might select earlier events, too. */
  async verifyStarts(paxmesh: Paxmesh, who: string): Promise<void> {
    const journal = this.#liveIn(JOURNAL);
    const old = this.#pick(journal);
    await this.#watch(paxmesh, who, old);
    await this.#follow(paxmesh, who, old.commit?.instanceId ?? 0);
    await this.#read(paxmesh, who, ORDERS, 'earliest');
    // A reader that asks for the time of the oldest value can't know that nothing was dropped before it.
    const later = journal.filter((event) => msOf(event) > msOf(journal[0]));
    if (later.length === 0) return;
    const time = new Date(msOf(this.#pick(later)));
    await this.#read(paxmesh, who, JOURNAL, time);
    await this.#follow(paxmesh, who, time);
  }

  async #read(paxmesh: Paxmesh, who: string, stream: string, from?: Date | 'earliest'): Promise<void> {
    const reader = `a read of ${stream} from ${textOf(from)} on ${who}`;
    const due = this.#since(from).filter((event) => event.stream === stream && !event.deleted);
    const { values } = await this.#mustWork(reader, paxmesh.stream(stream).read(from && { from }));
    const shown = values.map((value) => ({ ...value, stream }));
    const dead = this.#compare(reader, shown, due).find(({ isDead }) => isDead);
    this.#check(dead === undefined, `${UNCHANGED}: ${reader} gets ${dead && idOf(dead)}, which was deleted`);
  }

  async #watch(paxmesh: Paxmesh, who: string, { stream, revision: from }: Written): Promise<void> {
    const reader = `a watch of ${stream} from ${from} on ${who}`;
    const due = this.#liveIn(stream).filter(({ revision }) => revision >= from);
    const shown: Shown[] = [];
    const watch = async (signal: AbortSignal): Promise<void> => {
      for await (const value of paxmesh.stream(stream).watch({ from, signal }))
        if (shown.push({ ...value, stream }) >= due.length) return;
    };
    await this.#mustWork(reader, withTimeout(watch));
    this.#compare(reader, shown, due);
  }

  async #follow(paxmesh: Paxmesh, who: string, from: number | Date | 'earliest'): Promise<readonly Written[]> {
    const reader = `a follower from ${textOf(from)} on ${who}`;
    const due = this.#since(from);
    const shown: Shown[] = [];
    const follow = async (signal: AbortSignal): Promise<void> => {
      for await (const { instanceId, time, values } of paxmesh.follow({ from, streamPrefix: ALL, signal })) {
        for (const value of values) shown.push({ ...value, instanceId, time });
        if (instanceId >= (due.at(-1)?.commit?.instanceId ?? 0)) return;
      }
    };
    await this.#mustWork(reader, withTimeout(follow));
    const isEarly = typeof from === 'number' && (shown[0]?.instanceId ?? from) < from;
    this.#check(!isEarly, `${UNCHANGED}: ${reader} begins at ${shown[0]?.instanceId}`);
    return this.#compare(reader, shown, due);
  }

  /** Returns the acknowledged events from this start on. */
  #since(from: number | Date | 'earliest' = 'earliest'): readonly Written[] {
    const all = this.#acknowledged;
    if (from === 'earliest') return all;
    // The journal has a live value in every instance.
    const isIn = (event: Written) =>
      from instanceof Date ? msOf(event) >= +from : (event.commit?.instanceId ?? 0) >= from;
    return all.slice(all.findIndex(isIn));
  }

  #mustWork<Result>(reader: string, work: Promise<Result>): Promise<Result> {
    return work.catch((error: unknown) => {
      const isGone = isPaxmeshError(error, 'instance-trimmed', 'instance-lost');
      this.#check(!isGone, `${UNCHANGED}: ${reader} fails: ${error}`);
      throw error;
    });
  }

  /** Checks that these events are unchanged and in order, and include all that are due and still live. Returns them. */
  #compare(reader: string, shown: readonly Shown[], due: readonly Written[]): readonly Written[] {
    let last = -1;
    const found = shown.map((each) => {
      const place = this.#places.get(idOf(each)) ?? -1;
      this.#check(place > last, `${UNCHANGED}: ${reader} gets ${idOf(each)} twice or out of order`);
      last = place;
      const event = this.#all[place] as Written;
      const [actual, expected] = [contentOf(each), contentOf({ ...each, ...event.commit, ...payloadOf(event) })];
      if (!isDeepStrictEqual(actual, expected))
        this.#check(false, `${UNCHANGED}: ${reader} gets ${JSON.stringify(actual)}, not ${JSON.stringify(expected)}`);
      return event;
    });
    const got = new Set(found);
    const missing = due.find((event) => !event.isDead && !got.has(event));
    this.#check(missing === undefined, `${UNCHANGED}: ${reader} lacks ${missing && idOf(missing)}`);
    return found;
  }

  // ------------------------------------------------------------------------------------ consumers

  /** Creates a consumer at the earliest event, and stops it after a batch. Returns null if a move has already made it fail. */
  async startConsumer(paxmesh: Paxmesh, streamPrefix: string): Promise<PausedConsumer | null> {
    const excused = new Set<Written>();
    const consumer = { name: `events-${++this.#consumers}`, streamPrefix, excused, handled: new Set<Written>() };
    const isStarted = await this.#consume(paxmesh, consumer, 2, () => {
      for (const event of this.#all) if (event.isDead) excused.add(event);
      return true;
    });
    return isStarted ? consumer : null;
  }

  /** Lets it catch up. Unless that fails with instance-trimmed, it must get every event that it could have had when it was created. */
  async finishConsumer(paxmesh: Paxmesh, consumer: PausedConsumer): Promise<void> {
    const { name, streamPrefix, excused, handled } = consumer;
    const due = this.#acknowledged.filter((event) => event.stream.startsWith(streamPrefix) && !excused.has(event));
    const isAtEnd = () => handled.has(due.at(-1) as Written);
    if (isAtEnd() || (await this.#consume(paxmesh, consumer, 7 + this.#random.below(due.length), isAtEnd))) {
      const missing = due.find((event) => !handled.has(event));
      this.#check(missing === undefined, `${NEVER_SILENT}: ${name} has passed ${missing && idOf(missing)}`);
      this.counts['complete consumers']++;
    }
    await insist(() => paxmesh.consumer(name).delete());
  }

  /** Returns false if it fails with instance-trimmed, which takes a dead event that it hasn't handled. */
  async #consume(paxmesh: Paxmesh, consumer: PausedConsumer, size: number, isDone: () => boolean): Promise<boolean> {
    const { name, streamPrefix, handled } = consumer;
    const done = new AbortController();
    const consume = (timeout: AbortSignal): Promise<void> => {
      const signal = AbortSignal.any([timeout, done.signal]);
      const options = {
        streamPrefix,
        batchSize: Math.min(size, 1000),
        signal,
        onError: throwUnlessOutage,
      };
      return paxmesh.consume(name, options, (values) => {
        for (const event of this.#compare(`the consumer ${name}`, values, [])) handled.add(event);
        if (values.length > 0 && isDone()) done.abort();
      });
    };
    try {
      await withTimeout(consume);
    } catch (error) {
      if (!isPaxmeshError(error, 'instance-trimmed')) throw error;
      const hasLost = this.#all.some((event) => event.isDead && event.stream.startsWith(streamPrefix));
      this.#check(hasLost, `${UNCHANGED}: ${name} fails, although none of its events was deleted: ${error}`);
      this.counts['trimmed consumers']++;
      return false;
    }
    this.#check(done.signal.aborted, `${NEVER_SILENT}: ${name} doesn't reach the last event`);
    return true;
  }
}

const msOf = (event: Written | undefined): number => Date.parse(event?.commit?.time ?? '');

const textOf = (from: unknown = 'its beginning'): string => (from instanceof Date ? from.toISOString() : String(from));

const payloadOf = ({ value, metadata, deleted }: Written) => ({ value, metadata, deleted });

function contentOf({ stream, revision, instanceId, time, value, metadata, deleted }: Shown): Shown {
  return { stream, revision, instanceId, time, value, metadata, deleted };
}

async function insist<Result>(attempt: () => Promise<Result>): Promise<Result> {
  for (const until = performance.now() + LONG_TIMEOUT_MS; ; await pause(RETRY_MS)) {
    try {
      return await attempt();
    } catch (error) {
      if (!isTransient(error) || performance.now() > until) throw error;
    }
  }
}

/** Ends a reader that waits for an event that never comes. */
async function withTimeout(read: (signal: AbortSignal) => Promise<void>): Promise<void> {
  const timeout = new AbortController();
  const timer = setTimeout(() => timeout.abort(), LONG_TIMEOUT_MS);
  await read(timeout.signal).finally(() => clearTimeout(timer));
}
