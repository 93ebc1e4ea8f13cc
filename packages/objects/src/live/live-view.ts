// What one visitor sees of a view. Visitors with the same view share its text and the differences to the one before.
import { createHash } from 'node:crypto';
import { performance } from 'node:perf_hooks';
import { Readable } from 'node:stream';
import { eventData, type Millis } from 'paxmesh/feature';
import type { Path } from '../state/paths.js';
import type { Json } from '../state/rows.js';
import { changesBetween } from './view-changes.js';

/** What a connection sends for a JSON. */
export interface Format {
  readonly whole: (view: string) => string;
  readonly changed: ((changes: string) => string) | null;
}

const RETRY_MS = 250;
export const EVENTS: Format = { whole: (view) => `retry: ${RETRY_MS}\ndata: ${eventData(view)}\n\n`, changed: null };
export const MESSAGES: Format = {
  whole: (view) => `{"view":${view}}`,
  changed: (changes) => `{"changes":${changes}}`,
};
/** Many proxies close a connection that is silent for a minute. */
export const SILENCE_MS = 25_000;
/** Programs ignore this event. */
export const PING = Buffer.from(':\n\n');

/** The JSON that views have returned. */
class Version {
  readonly text: string;
  #value: Json | undefined;
  /** What pages get that have seen another version, or none (this one), in each format. */
  readonly #messages = new WeakMap<Version, Map<Format, Buffer>>();

  constructor(text: string) {
    this.text = text;
  }

  get #parsed(): Json {
    this.#value ??= JSON.parse(this.text) as Json;
    return this.#value;
  }

  /** Returns what a page gets that has seen the former version. Null: it has seen none. */
  messageAfter(former: Version | null, format: Format): Buffer {
    const messages = this.#messages.get(former ?? this) ?? new Map<Format, Buffer>();
    this.#messages.set(former ?? this, messages);
    let message = messages.get(format);
    if (message === undefined) {
      const changed = former === null ? null : this.#changesAfter(former, format);
      message = changed ?? (former === null ? Buffer.from(format.whole(this.text)) : this.messageAfter(null, format));
      messages.set(format, message);
    }
    return message;
  }

  /** Returns null if the page has to get the whole text. */
  #changesAfter(former: Version, { changed }: Format): Buffer | null {
    const changes = changed === null ? null : changesBetween(former.#parsed, this.#parsed);
    const text = changes === null ? null : JSON.stringify(changes);
    return changed === null || text === null || text.length >= this.text.length ? null : Buffer.from(changed(text));
  }
}

/** What a view has returned, and what it has read. */
export interface Shown {
  readonly version: Version;
  readonly reads: ReadonlySet<Path>;
}

/** The versions that visitors see. */
export class Versions {
  readonly #byHash = new Map<string, WeakRef<Version>>();

  of(text: string): Version {
    // A map would compare long texts of the same length with each other.
    const hash = createHash('sha256').update(text).digest('base64');
    let version = this.#byHash.get(hash)?.deref();
    if (version === undefined) {
      version = new Version(text);
      this.#byHash.set(hash, new WeakRef(version));
    }
    return version;
  }

  /** Deletes the versions that no visitor has. */
  clean(): void {
    for (const [hash, version] of this.#byHash) if (version.deref() === undefined) this.#byHash.delete(hash);
  }
}

/**
 * What a page or another program gets. Node.js passes it on with `pipeline`, which writes nothing after the end, and asks
 * for more when the visitor has taken what was sent. So a slow visitor gets fewer versions, but always the newest.
 */
export class Page extends Readable {
  readonly #show: () => Shown;
  readonly #format: Format;
  #shown: Shown;
  /** What the visitor has, if that is this version or the one before it. */
  #seen: Version | null = null;
  #sentAt: Millis = 0;
  #isWaiting = false;

  /** Throws what the view throws. */
  constructor(show: () => Shown, format: Format) {
    super({ highWaterMark: 0 });
    this.#show = show;
    this.#format = format;
    this.#shown = show();
  }

  /** Runs the view again if it has read something that has changed. Null: everything has. Throws what the view throws. */
  update(changed: ReadonlySet<Path> | null): void {
    if (changed === null || intersects(changed, this.#shown.reads)) {
      const former = this.#shown.version;
      this.#shown = this.#show();
      if (this.#shown.version !== former && this.#seen !== former) this.#seen = null;
    }
    this.#send();
  }

  override _read(): void {
    this.#isWaiting = true;
    this.#send();
  }

  /** Sends the newest version if the visitor can take it. */
  #send(): void {
    const { version } = this.#shown;
    const isSilent = performance.now() - this.#sentAt >= SILENCE_MS / 2;
    if (!this.#isWaiting || (this.#seen === version && !isSilent)) return;
    const message = this.#seen === version ? PING : version.messageAfter(this.#seen, this.#format);
    this.#seen = version;
    this.#sentAt = performance.now();
    this.#isWaiting = false;
    this.push(message);
  }
}

/** Takes as long as the smaller set needs. */
function intersects(one: ReadonlySet<Path>, other: ReadonlySet<Path>): boolean {
  const [small, large] = one.size < other.size ? [one, other] : [other, one];
  for (const path of small) if (large.has(path)) return true;
  return false;
}
