// Times are in milliseconds.

/**
 * Higher than any instance. A peer can be ahead by almost this much, because a restore skips ids, and an empty
 * store begins at 0. Cursors and the command line allow 15 digits.
 */
export const INSTANCE_MAX = 2 ** 48;
/** A peer that claims rounds this far beyond what a node has is ignored. */
export const ROUND_JUMP_MAX = 2 ** 32;

/** Size limit of one `teach` message. A larger value is sent in a message of its own. */
export const TEACH_ENTRIES_MAX = 1000;
export const TEACH_BYTES_MAX = 1024 * 1024;

/** An unanswered `prepare` or `accept` is sent again after RESEND_MS, then after twice as long each time, up to the maximum. */
export const RESEND_MS = 150;
export const RESEND_MS_MAX = 2000;

/**
 * The pause after a failed ballot is random between BACKOFF_MS_MIN and BACKOFF_MS_MAX. The upper bound doubles with each
 * failure in a row, up to BACKOFF_MS_LIMIT. Both grow with the size of the value.
 */
export const BACKOFF_MS_MIN = 10;
export const BACKOFF_MS_MAX = 40;
export const BACKOFF_MS_LIMIT = 1280;

/** An `ask` that stays unanswered this long is repeated to another peer. */
export const ASK_MS = 300;
/** A replica that learns nothing for this long stops believing that it lags. */
export const LAG_BELIEF_MS = 2000;
/** A member without a vote that learns nothing for this long asks a peer. */
export const IDLE_ASK_MS = 1000;

/** A vote without an outcome is followed up after this, plus as much again at random. */
export const OPEN_VOTE_MS = 250;
/** The same pause for a vote that was found on disk after a restart. */
export const FOUND_VOTE_MS = 50;
