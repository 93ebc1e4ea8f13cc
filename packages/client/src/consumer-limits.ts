// The limits and times of consumers on which the client and the server must agree.

export const PARTITIONS_MAX = 64;
/** The default number of attempts for one value, and the maximum for a transaction before its values are tried separately. */
export const ATTEMPTS = 5;
/** One crash proves nothing about a value, because its process might have been killed, or been frozen before it got the value. */
export const CRASHES_MIN = 2;

/** A loan with an id ends if it isn't renewed for this long, so a frozen process is replaced within ten seconds. */
export const RENEW_WITHIN_MS = 9000;
/** How often the client renews a loan, and how often the server writes to its connection. */
export const RENEW_EVERY_MS = 2000;

/** A machine's commands don't say what it has decided, so the client and the server refuse a consumer of them with this message. */
export const ONLY_LOG =
  "machines of a consumer can only be ['log']; to react to your own machine, append events in its apply and consume them with streamPrefix, or follow its commands";
