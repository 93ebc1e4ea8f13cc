// A cache in the memory of each server. Changes go to the others as messages. Where messages may be missing, it is emptied.
import { randomUUID } from 'node:crypto';
import { LRUCache } from 'lru-cache';
import type { partsOf } from './node.js';

/** How long a delete is remembered, and a read that has found nothing. */
const RECENT_MS = 10_000;
/** A delete wins over what was set at the same time, if the clocks of the servers differ by less than this. */
const CLOCKS_MS = 1000;
/** How long a value lives that may be older than a change. */
const DOUBTFUL_MS = 1000;
const RECENT = { maxSize: 10_000, sizeCalculation: () => 1, ttl: RECENT_MS };
/** What an entry takes besides its text. */
const ENTRY_BYTES = 400;

interface Entry {
  /** JSON. Null: the key was deleted. */
  readonly text: string | null;
  readonly at: number;
  /** The cache that has set it. */
  readonly from: string;
  /** Whether the key was missing there before. Then the value was read elsewhere, and may be older than `at`. */
  readonly wasRead: boolean;
}

interface Change extends Entry {
  readonly key: string;
  readonly ttlMs: number;
}

/** Deletes all keys with a prefix, or only those that the sender has set. */
interface Clear extends Pick<Entry, 'at' | 'from'> {
  readonly prefix: string;
  readonly isOwn: boolean;
}

export class Cache {
  readonly #entries: LRUCache<string, Entry>;
  /** How many reads have not found a key, and not set it yet. */
  readonly #reads = new LRUCache<string, number>(RECENT);
  /** Keys that were changed during such a read. */
  readonly #doubtful = new LRUCache<string, true>(RECENT);
  readonly #channel: string;
  readonly #publish: ReturnType<typeof partsOf>['publish'];
  readonly #id = randomUUID();
  readonly stop: () => void;
  /** Time of the newest change. */
  #last = 0;

  constructor(name: string, maxBytes: number, { publish, subscribe }: ReturnType<typeof partsOf>) {
    const sizeCalculation = ({ text }: Entry, key: string): number => ENTRY_BYTES + key.length + (text?.length ?? 0);
    this.#entries = new LRUCache({ maxSize: maxBytes, sizeCalculation });
    this.#channel = `$cache/${name}`;
    this.#publish = publish;
    const onLost = (): void => {
      if (this.#remove('', this.#next(0), this.#id)) this.#takeBack('');
    };
    this.stop = subscribe(this.#channel, (message) => this.#received(message as Change | Clear), { onLost });
  }

  get(key: string): unknown {
    const text = this.#entries.get(key)?.text ?? null;
    if (text !== null) return JSON.parse(text);
    this.#reads.set(key, (this.#reads.get(key) ?? 0) + 1);
    return undefined;
  }

  set(key: string, value: unknown, ttlMs: number): void {
    const reads = this.#reads.get(key) ?? 0;
    if (reads > 1) this.#reads.set(key, reads - 1);
    else this.#reads.delete(key);
    const isDoubtful = reads > 0 && this.#doubtful.has(key);
    this.#change(
      key,
      JSON.stringify(value),
      isDoubtful ? Math.min(ttlMs || DOUBTFUL_MS, DOUBTFUL_MS) : ttlMs,
      reads > 0,
    );
  }

  delete(key: string): boolean {
    if (this.#reads.has(key)) this.#doubtful.set(key, true);
    const existed = (this.#entries.peek(key)?.text ?? null) !== null;
    this.#change(key, null, RECENT_MS, false);
    return existed;
  }

  clear(prefix: string): void {
    const at = this.#next(CLOCKS_MS);
    this.#remove(prefix, at, this.#id);
    this.#send({ prefix, isOwn: false, at, from: this.#id });
  }

  *keys(prefix: string): Generator<string> {
    for (const [key, { text }] of this.#entries.entries()) if (text !== null && key.startsWith(prefix)) yield key;
  }

  #change(key: string, text: string | null, ttlMs: number, wasRead: boolean): void {
    const at = this.#next(text === null ? CLOCKS_MS : 0);
    const change: Change = { key, text, ttlMs, wasRead, at, from: this.#id };
    this.#apply(change);
    try {
      this.#send(change);
    } catch (error) {
      if ((error as { code?: string }).code !== 'value-too-large') throw error;
      // The others can read it themselves, but must not keep a former value.
      if (!wasRead) this.#send({ ...change, text: null, ttlMs: RECENT_MS });
    }
  }

  /** The others may have got old values from here. */
  #takeBack(prefix: string): void {
    this.#send({ prefix, isOwn: true, at: this.#next(0), from: this.#id });
  }

  /** Returns the time of a new change. */
  #next(aheadMs: number): number {
    this.#last = Math.max(Date.now() + aheadMs, this.#last + 1);
    return this.#last;
  }

  #send(message: Change | Clear): void {
    this.#publish(this.#channel, message);
  }

  #received(message: Change | Clear): void {
    const { from, at } = message;
    if (from === this.#id) return;
    this.#last = Math.max(this.#last, at);
    if ('prefix' in message) {
      const { prefix, isOwn } = message;
      const hadOwn = this.#remove(prefix, isOwn ? 0 : at, isOwn ? from : this.#id);
      if (hadOwn && !isOwn) this.#takeBack(prefix);
      return;
    }
    const { key, text, wasRead } = message;
    if (!wasRead && this.#reads.has(key)) this.#doubtful.set(key, true);
    const old = this.#entries.peek(key);
    // The newest change wins on all servers. Of two at the same time, a delete does, or the greater text.
    if (old === undefined || old.at < at || (old.at === at && wins(text, old.text))) this.#apply(message);
    // This server did not know of the change when it set the value that the others now have, too.
    else if (old.from === this.#id && old.text !== null && !wasRead && (old.wasRead || text === null)) this.delete(key);
  }

  #apply({ key, ttlMs, text, at, from, wasRead }: Change): void {
    this.#entries.set(key, { text, at, from, wasRead }, { ttl: ttlMs });
  }

  /**
   * Removes the keys with a prefix that were set until `at`, and those that one server has set. Returns whether this server had
   * set one of them.
   */
  #remove(prefix: string, at: number, from: string): boolean {
    let hadOwn = false;
    for (const key of [...this.keys(prefix)]) {
      const entry = this.#entries.peek(key) as Entry;
      if (entry.at > at && entry.from !== from) continue;
      hadOwn ||= entry.from === this.#id;
      this.#apply({ key, text: null, ttlMs: RECENT_MS, wasRead: false, at: Math.max(at, entry.at), from });
    }
    for (const key of this.#reads.keys()) if (key.startsWith(prefix)) this.#doubtful.set(key, true);
    return hadOwn;
  }
}

function wins(text: string | null, other: string | null): boolean {
  return other !== null && (text === null || text > other);
}
