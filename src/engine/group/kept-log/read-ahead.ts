// Reads a log backward, with several pages on their way at the same time. A source only reads forward and limits the size of a page,
// so the size is a guess, and a page that comes back short leaves a gap that is requested next.
import type { Entry } from '../../../core/effects.js';
import type { InstanceId, Millis } from '../../../core/ids.js';
import { TEACH_BYTES_MAX, TEACH_ENTRIES_MAX } from '../../../core/limits.js';
import type { Clock } from '../../ports.js';

/** Pages on their way. With 30 ms for a round trip, these can carry 400 MB a second. */
const WINDOW_MAX = 16;
/** Votes use the same link, so the window shrinks when a page takes this much longer than the fastest one. */
const QUEUED_MS_MAX = 100;
/** Votes also wait for the flush of what is returned together. */
const RETURNED_PAGES_MAX = 4;
/** A page is planned to be this full, and to have at most this many times the entries of one that has arrived. */
const PAGE_SHARE = 0.8;
const GROWTH_MAX = 4;

/** Returns the first of these entries, or none if it can't. */
type Fetch = (from: InstanceId, limit: number) => Promise<readonly Entry[]>;

interface Page {
  readonly from: InstanceId;
  /** Moves back if fewer entries arrive than were requested, but some. */
  end: InstanceId;
  entries: readonly Entry[] | null;
  readonly arrived: Promise<void>;
}

export class ReadAhead {
  readonly #fetch: Fetch;
  readonly #clock: Pick<Clock, 'now'>;
  /** Newest first. They don't overlap. */
  #pages: Page[] = [];
  #pageSize = 1;
  #window = 1;
  #fastestMs: Millis = Number.POSITIVE_INFINITY;

  constructor(fetch: Fetch, clock: Pick<Clock, 'now'>) {
    this.#fetch = fetch;
    this.#clock = clock;
  }

  /** Returns the last entries before `end`, but none before `first`. Returns none if the very last one can't be fetched. */
  async before(first: InstanceId, end: InstanceId): Promise<readonly Entry[]> {
    this.#pages = this.#pages.filter((page) => page.end > first && page.end <= end);
    for (;;) {
      const [page] = this.#request(first, end);
      if (page === undefined) return [];
      await page.arrived.catch((error: unknown) => {
        this.#reset();
        throw error;
      });
      if (page.entries?.length === 0) {
        this.#reset();
        if (page.from === end - 1) return [];
      } else if (page.end === end) return this.#take(first, end);
    }
  }

  #reset(): void {
    this.#pages = [];
    this.#pageSize = 1;
    this.#window = 1;
  }

  #take(first: InstanceId, end: InstanceId): readonly Entry[] {
    const taken: (readonly Entry[])[] = [];
    let next = end;
    for (const { from, end, entries } of this.#pages.slice(0, RETURNED_PAGES_MAX)) {
      if (end !== next || entries === null || entries.length === 0) break;
      taken.unshift(entries);
      next = from;
    }
    this.#pages.splice(0, taken.length);
    this.#request(first, next);
    return taken.flat().filter(({ instance }) => instance >= first);
  }

  /** Fills the window with the pages that come next, and returns all pages. */
  #request(first: InstanceId, end: InstanceId): readonly Page[] {
    const pages = this.#pages;
    for (let index = 0, next = end; index < this.#window && next > first; index++) {
      const older = pages[index];
      const from = Math.max(first, next - this.#pageSize, older?.end ?? first);
      if (from < next) pages.splice(index, 0, this.#pageOf(from, next));
      next = pages[index]?.from ?? first;
    }
    pages.length = Math.min(pages.length, 2 * WINDOW_MAX);
    return pages;
  }

  #pageOf(from: InstanceId, end: InstanceId): Page {
    const askedAt = this.#clock.now();
    const arrived = this.#fetch(from, end - from).then((entries) => {
      page.entries = entries;
      if (entries.length === 0) return;
      page.end = from + entries.length;
      this.#adapt(entries, this.#clock.now() - askedAt);
    });
    // An error is thrown when it's this page's turn, which may never come.
    arrived.catch(() => undefined);
    const page: Page = { from, end, entries: null, arrived };
    return page;
  }

  #adapt(entries: readonly Entry[], tookMs: Millis): void {
    const bytes = entries.reduce((sum, { value }) => sum + value.bytes.length, 0);
    const fitting = Math.floor((PAGE_SHARE * entries.length * TEACH_BYTES_MAX) / bytes);
    const grown = Math.max(this.#pageSize, GROWTH_MAX * entries.length);
    this.#pageSize = Math.max(1, Math.min(fitting, grown, TEACH_ENTRIES_MAX));
    this.#fastestMs = Math.min(this.#fastestMs, tookMs);
    const step = tookMs <= this.#fastestMs + QUEUED_MS_MAX ? 1 : -1;
    this.#window = Math.max(1, Math.min(this.#window + step, WINDOW_MAX));
  }
}
