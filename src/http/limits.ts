// Times and limits of the HTTP API that an operator may ask about. Those of single requests are in app.ts.

/** At a shutdown, in-flight requests get this time before they are answered with `draining`. */
export const DRAIN_MS_MAX = 3000;
/**
 * Before it drains, a stopping voter waits for a standby to take over its vote. It gives up if the membership doesn't change for
 * this long.
 */
export const HANDOVER_MS_MAX = 60_000;
/** Connections that are still busy this much later are closed. */
export const CONNECTION_GRACE_MS = 1000;

/** Interval of pings to the followers of a feed. */
export const BEAT_MS = 15_000;
/** How often a feed is checked for a token or a group that was removed, and for a node that is cut off. */
export const ACCESS_CHECK_MS = 500;
/**
 * A feed sends a bookmark at least this often, so that a reader whose filter hides everything still learns the log's position.
 */
export const BOOKMARK_MS = 5000;
/** A node that hasn't been able to learn of commits for this long ends its feeds. */
export const ISOLATED_MS_MAX = 15_000;
