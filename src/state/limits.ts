// Limits for a group's replicated data about itself. They must be the same on all nodes, and only simulations change them.
import type { Millis } from '../core/ids.js';

/** How long after its first use an idempotency key may be sent again. */
export const RESEND_MS = 10 * 60_000;
/** How long a repeat is recognized while the group has space for old keys. */
export const LATE_RESEND_MS = 24 * 60 * 60_000;
/**
 * Upper bound for the delay of a request on its way to the log. Frozen nodes, queues and links can each hold it for up to a
 * minute.
 */
const DELAY_MS_MAX = 5 * 60_000;

/**
 * A node's clock may run up to 5% fast. Elapsed time is divided by this, so that the group's time never runs faster than real
 * time.
 */
export const FASTEST_CLOCK = 1.05;

/** Returns how long a caller must wait until `leftMs` of the group's time have passed, which runs slower than its own clock. */
export const waitMsFor = (leftMs: Millis): Millis => Math.ceil(leftMs * FASTEST_CLOCK);

/** Maximum number of groups in a cluster, including `main`. */
export const GROUPS_MAX = 1000;

export interface GroupLimits {
  /** The least that `keepInstances` may be set to. */
  readonly keepInstancesMin: number;
  /** How long a duplicate of a command can still arrive. */
  readonly duplicateMs: Millis;
  /** How long an idempotency key is remembered for certain. */
  readonly keyMs: Millis;
  /** Older keys stay until they have this age, or until they're the oldest beyond this total size. */
  readonly lateKeyMs: Millis;
  readonly lateKeyBytesMax: number;
  /** Maximum number of remembered idempotency keys, and their total size including the results. */
  readonly keysMax: number;
  readonly keyBytesMax: number;
  /**
   * Whether nodes keep an older checkpoint and its log until some node has restored a snapshot of each current machine version.
   */
  readonly awaitsRestore: boolean;
  /** Target size of a page of the archive. Each page takes a row in memory, and reading one of its values loads all of it. */
  readonly pageBytes: number;
  /** Values of streams are only moved if that frees at least this much. */
  readonly moveGainBytesMin: number;
}

export const GROUP_LIMITS: GroupLimits = {
  keepInstancesMin: 300,
  duplicateMs: RESEND_MS + DELAY_MS_MAX,
  keyMs: RESEND_MS + DELAY_MS_MAX,
  lateKeyMs: Math.floor(LATE_RESEND_MS / FASTEST_CLOCK),
  // No memory limit counts this, and a node can have GROUPS_MAX groups.
  lateKeyBytesMax: 1024 * 1024,
  keysMax: 1_000_000,
  keyBytesMax: 256 * 1024 * 1024,
  awaitsRestore: true,
  pageBytes: 64 * 1024,
  moveGainBytesMin: 256 * 1024,
};
