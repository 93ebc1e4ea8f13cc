// The interface between the client's features (keys, locks, streams, consumers) and its transport. A feature describes what
// to send, and the layers below batch it, choose a node and retry:
//
//   kv.ts, lock.ts, stream.ts, …   build a command, a read or an HTTP request
//     │  Requests
//   connection.ts                  chooses its queue, and how it's made idempotent
//   call-queue.ts                  batches waiting calls, and limits the requests in flight
//   call.ts                        retries one call until its timeout, and determines its outcome
//   nodes.ts                       chooses the node, and fails over to the next
//   exchange.ts                    sends one HTTP request to one node
//
// Watches and feeds bypass the queues: they use `nodes` directly, and retries.ts decides how long they keep reconnecting.
// `Connection` implements this interface, `TurnConnections` adapts it to Cloudflare Workers, and `whileHeld` (lease.ts) wraps it
// so that each command carries a lock's fence.
//
// Invariants:
//
// 1. All attempts of a command have the same idempotency key. Otherwise a retry after a lost response would apply it twice.
//    Lock renewals and releases need no key, because repeating them is harmless.
// 2. A failed command only has the outcome `none` if no attempt was or can still be applied. Otherwise an app that repeats the
//    call could write twice. If the attempts leave that open, the client settles its generated key: it asks the cluster to
//    cancel the command unless it was applied, and to say which happened. If that fails too, the outcome is `unknown`.
// 3. Commands with the same `inOrderOf` are applied in the order of their calls. Otherwise a retried `put` could overwrite a
//    later one.
// 4. A command that contains a position, such as an ETag, a revision or a fence, names a history (`gid`), because in another
//    history a stale condition could match a different value. A lock knows the gid of its fence. Other positions don't carry
//    one, so unless the app passes `gid`, the command names the last one that the client has seen, which might be newer than
//    the position. That's harmless for ETags, which get a new suffix after a restore or recovery (src/state/table-state.ts).
//    But revisions are reused, and so are ETags if an unrelated cluster takes over the address.
import type { Drain } from './drain.js';
import type { Answer, ReadLine } from './exchange.js';
import type { Nodes, Request } from './nodes.js';
import type { Renewals } from './renewals.js';
import type { Committed } from './types.js';
import type { EncodedValue, Encoding } from './value.js';

export interface CallOptions {
  /** Time limit of the whole call, including retries. Default: the client's `timeoutMs`. */
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

export interface WriteOptions extends CallOptions {
  /**
   * A write with the same key and token name gets the first result instead of being applied again. That's guaranteed for ten
   * minutes, and holds for up to 24 hours.
   * 1 to 255 visible ASCII characters. You only need one if you repeat calls yourself.
   */
  readonly idempotencyKey?: string | undefined;
}

export interface ReadOptions extends CallOptions {
  /**
   * `linearizable` (default) includes every write that any client got acknowledged. `local` is faster: it returns what
   * one node has applied, and includes everything that this client has written or seen.
   */
  readonly read?: 'linearizable' | 'local';
}

export interface ReadAnswer extends EncodedValue {
  /** ETag of a key. */
  readonly etag: string;
  /** Remaining time of a key that expires. */
  readonly expiresInMs?: number;
}

export interface Command<Result = unknown> {
  /** The state machine that applies it. Default: `log`. */
  readonly machine?: string | undefined;
  /** See ProposeOptions. */
  readonly version?: number | undefined;
  /** The command for the machine; see `POST G/commands`. */
  readonly value: unknown;
  readonly encoding?: Encoding;
  readonly ifMaster?: number | undefined;
  /** `name=fence`, with the name percent-encoded. */
  readonly ifLock?: string | undefined;
  /**
   * The history (gid) of the command's positions; see invariant 4. The command fails if the group has another gid.
   * Null or absent if the command has no positions.
   */
  readonly gid?: string | null | undefined;
  /** Commands with the same value here, such as the name of a key, are applied in the order of their calls. */
  readonly inOrderOf?: string;
  /** An HTTP request to send instead, if the node might take long: it waits for a held lock, or searches the log. */
  readonly waiting?: Request | undefined;
  /**
   * Sends a lock's renewal or release through a separate queue, so that it doesn't wait behind a burst of the app's writes. Such
   * a command gets no idempotency key, so it must be safe to apply twice.
   */
  readonly queue?: 'renewals' | 'releases';
  /** Reverts a command that was applied although its call was aborted, for example by releasing the acquired lock. */
  undo?(result: Result): Promise<void>;
  readonly failed?: Request['failed'];
}

/** Sends the calls of a group's operations. Commands through a lock carry its fence. */
export interface Requests {
  /** Sends a command, and retries it without applying it twice, unless it has a `queue`. */
  command<Result>(command: Command<Result>, options: WriteOptions): Promise<Committed<Result>>;
  /** Reads a key, or queries a machine. Concurrent reads share a request. */
  read(line: ReadLine, options: ReadOptions): Promise<ReadAnswer>;
  /** Sends an HTTP request, and retries it without an idempotency key, so it must be safe to repeat. */
  send(request: Request, options?: CallOptions): Promise<Answer>;
  readonly nodes: Pick<
    Nodes,
    | 'count'
    | 'exchange'
    | 'lastOutage'
    | 'gid'
    | 'hasAnswered'
    | 'instance'
    | 'membersChanged'
    | 'stream'
    | 'streamFromOne'
  >;
  readonly renewals: Renewals;
  /** Fires when the client is closed. Everything that waits or repeats calls must then stop. */
  readonly closing: AbortSignal;
  readonly drain: Drain;
}
