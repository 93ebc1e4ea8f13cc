// Remembers the ids of executed commands, so that each is executed at most once even if it's chosen several times. An id is an
// origin, which is one process of a node, and a sequence number. Commands can be chosen out of order, so the highest sequence
// isn't enough: each origin has a sliding bitmap of its last WINDOW sequences, as in IPsec's replay protection. Older ones count
// as executed, because no node proposes them again. An origin is forgotten once no duplicate of its commands can still arrive.
import { crc32 } from 'node:zlib';
import type { Millis } from '../../core/ids.js';
import type { ProposalId } from '../format/command.js';

/** How many sequences are tracked per origin, which is far more than a node may have in flight. */
export const WINDOW = 1 << 17;

/** An origin in a snapshot. `bits` is the bitmap in base64, without the tail that was never used. */
export interface OriginRow {
  readonly origin: string;
  readonly newest: number;
  readonly seenMs: Millis;
  readonly bits: string;
  readonly checksum: number;
}

interface Origin {
  /**
   * A ring of one bit per sequence. It grows on demand, because a node in a crash loop creates many origins with few commands.
   */
  bits: Uint8Array;
  /** All sequences in (newest - WINDOW, newest] are in `bits`. */
  newest: number;
  /** The group's time of its last command. */
  seenMs: Millis;
  /** Checksum of all sequences, in the order in which they were executed. */
  checksum: number;
}

export class ExecutedCommands {
  /** Ordered by their last commands, so that `forgetBefore` can stop at the first recent origin. */
  readonly #origins = new Map<string, Origin>();
  #last: Origin | null = null;

  get checksum(): number {
    return crc32(JSON.stringify(Array.from(this.#origins, ([name, { newest, checksum }]) => [name, newest, checksum])));
  }

  /** Whether the command has not been executed yet. */
  isNew(id: ProposalId): boolean {
    const origin = this.#origins.get(id.origin);
    if (origin === undefined || id.sequence > origin.newest) return true;
    if (id.sequence <= origin.newest - WINDOW) return false;
    const slot = id.sequence % WINDOW;
    return ((origin.bits[slot >>> 3] ?? 0) & (1 << (slot & 7))) === 0;
  }

  add(id: ProposalId, timeMs: Millis): void {
    const origin = this.#origins.get(id.origin) ?? { bits: new Uint8Array(), newest: -1, seenMs: timeMs, checksum: 0 };
    if (origin !== this.#last) {
      this.#origins.delete(id.origin);
      this.#origins.set(id.origin, origin);
      this.#last = origin;
    }
    origin.seenMs = timeMs;
    // The sequence is below the window, and its bit has been reused for a newer one.
    if (id.sequence <= origin.newest - WINDOW) return;
    origin.checksum = (Math.imul(origin.checksum, 31) + id.sequence) >>> 0;
    if (id.sequence > origin.newest) advance(origin, id.sequence);
    const slot = id.sequence % WINDOW;
    origin.bits[slot >>> 3] = (origin.bits[slot >>> 3] ?? 0) | (1 << (slot & 7));
  }

  /** Forgets origins without a command since `timeMs`. Called for each instance. */
  forgetBefore(timeMs: Millis): void {
    for (const [name, { seenMs }] of this.#origins) {
      if (seenMs >= timeMs) return;
      this.#origins.delete(name);
    }
  }

  /** The table as rows, one for each origin. */
  rows(): readonly OriginRow[] {
    return Array.from(this.#origins, ([origin, { bits, newest, seenMs, checksum }]): OriginRow => {
      const used = Buffer.from(bits.buffer, 0, usedBytes(newest));
      return { origin, newest, seenMs, checksum, bits: used.toString('base64') };
    });
  }

  static of(rows: readonly OriginRow[]): ExecutedCommands {
    const table = new ExecutedCommands();
    for (const { origin, newest, seenMs, checksum, bits } of rows) {
      const bytes = new Uint8Array(Buffer.from(bits, 'base64'));
      if (bytes.length !== usedBytes(newest)) {
        throw new RangeError(`the window of ${origin} has ${bytes.length} bytes`);
      }
      table.#origins.set(origin, { bits: bytes, newest, seenMs, checksum });
    }
    return table;
  }
}

/** Returns the size of the bitmap without its unused tail. Must not use shifts, because sequences grow beyond 32 bits. */
function usedBytes(newest: number): number {
  return Math.min(WINDOW / 8, Math.floor(newest / 8) + 1);
}

/** Moves the window up to `newest` and clears the slots of the new sequences. */
function advance(origin: Origin, newest: number): void {
  const bytes = usedBytes(newest);
  if (origin.bits.length < bytes) {
    const { bits } = origin;
    origin.bits = new Uint8Array(Math.min(WINDOW / 8, 2 * bytes));
    origin.bits.set(bits);
  }
  if (newest - origin.newest >= WINDOW) origin.bits.fill(0);
  else {
    for (let sequence = origin.newest + 1; sequence <= newest; sequence++) {
      const slot = sequence % WINDOW;
      const byte = slot >>> 3;
      origin.bits[byte] = (origin.bits[byte] ?? 0) & ~(1 << (slot & 7));
    }
  }
  origin.newest = newest;
}
