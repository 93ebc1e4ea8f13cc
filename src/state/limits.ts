// Limits for a group's replicated data about itself. They must be the same on all nodes, and only simulations change
// them.
import type { Millis } from '../core/ids.js';

/** How long after its first use an idempotency key may be sent again. */
export const RESEND_MS = 10 * 60_000;
/** No copy of a request arrives later than this: frozen nodes, queues and links each hold one for up to a minute. */
const COPY_MS = 5 * 60_000;

/** Clocks may be 5 % too fast, and the time of a group must not be. */
export const FASTEST_CLOCK = 1.05;

/** Returns how long to wait for the end of something that has this time left by the group's time, which may be slower. */
export const waitMsFor = (leftMs: Millis): Millis => Math.ceil(leftMs * FASTEST_CLOCK);

/** Groups of a cluster, with `main`. */
export const GROUPS_MAX = 1000;

export interface GroupLimits {
  /** The least that `keepInstances` may be set to. */
  readonly keepInstancesMin: number;
  /** How long an idempotency key is remembered. */
  readonly keyMs: Millis;
  /** Idempotency keys, and their bytes with the results. */
  readonly keysMax: number;
  readonly keyBytesMax: number;
  /** Whether the log stays until a node has restored a checkpoint of the same versions of the users' machines. */
  readonly awaitsRestore: boolean;
  /** Target size of a page of the archive. Each page takes a row in memory, and reading one of its values loads all of it. */
  readonly pageBytes: number;
  /** Values of streams are only moved if that frees at least this much. */
  readonly moveGainBytesMin: number;
}

export const GROUP_LIMITS: GroupLimits = {
  keepInstancesMin: 300,
  keyMs: RESEND_MS + COPY_MS,
  keysMax: 1_000_000,
  keyBytesMax: 256 * 1024 * 1024,
  awaitsRestore: true,
  pageBytes: 64 * 1024,
  moveGainBytesMin: 256 * 1024,
};
