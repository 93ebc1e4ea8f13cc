// Times and limits of the HTTP API that an operator may ask about. Those of single requests are in app.ts.

/** At a shutdown, in-flight requests get this time before they are answered with `draining`. */
export const DRAIN_MS_MAX = 3000;
/** Before that, a node with a vote waits for a standby to take it over, but only while the members change this often. */
export const HANDOVER_MS_MAX = 60_000;
/** Connections that are still busy this much later are closed. */
export const CONNECTION_GRACE_MS = 1000;

/** Interval of pings to the followers of a feed. */
export const BEAT_MS = 15_000;
/** How often a feed is checked for a token or a group that was removed, and for a node that is cut off. */
export const ACCESS_CHECK_MS = 500;
/** A follower is told at least this often how far the log is, when its filter hides everything. */
export const BOOKMARK_MS = 5000;
/** A node that hasn't been able to learn of commits for this long ends its feeds. */
export const ISOLATED_MS_MAX = 15_000;
