// What the operations of a client, such as keys and locks, use to reach the cluster.
import type { Answer, ReadLine } from './exchange.js';
import type { Nodes, Request } from './nodes.js';
import type { Renewals } from './renewals.js';
import type { Committed } from './types.js';
import type { EncodedValue, Encoding } from './value.js';

export interface CallOptions {
  /** Time limit of the whole call, including retries. Default: that of the client. */
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

export interface WriteOptions extends CallOptions {
  /**
   * For ten minutes, a write with the same key and the same token gets the first result instead of being applied again.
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
   * History (gid) of the positions in the command, such as an ETag. The cluster refuses the command in another history.
   * Absent: it has no positions.
   */
  readonly gid?: string | null | undefined;
  /** Commands with the same key are applied in the order of their calls. */
  readonly inOrderOf?: string;
  /** Sent instead of the command if the call has to wait on the server, in line for a lock or for a search of the log. */
  readonly waiting?: Request | undefined;
  /** Skips the queue of a burst. It may be applied twice, so it gets no idempotency key. */
  readonly queue?: 'renewals' | 'releases';
  /** Called with the result if the command was applied although the call was aborted. */
  undo?(result: Result): Promise<void>;
  readonly failed?: Request['failed'];
}

/** Sends the calls of a group's operations. Commands through a lock carry its fence. */
export interface Requests {
  /** Applies a command once, however often it has to be sent. */
  command<Result>(command: Command<Result>, options: WriteOptions): Promise<Committed<Result>>;
  /** Reads a key, or queries a machine. Concurrent reads share a request. */
  read(line: ReadLine, options: ReadOptions): Promise<ReadAnswer>;
  /** For reads, and for writes that are safe to repeat without a key. */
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
}
