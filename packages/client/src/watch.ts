import { aborted } from './abort.js';
import { frames, type Mirroring } from './event-stream.js';
import { checkOptions } from './options.js';
import type { Requests } from './requests.js';
import { decode, type EncodedValue } from './value.js';

export interface Entry<Value = unknown> {
  readonly key: string;
  readonly value: Value;
  /** Identifies the write that stored the value. */
  readonly etag: string;
  /** The time until the key expires, if it does. Only `entry` and `list` return it. */
  readonly expiresInMs?: number;
}

interface Delete {
  readonly type: 'delete';
  readonly key: string;
  readonly reason: 'deleted' | 'expired';
}

/** A watch returns a put for each existing key, then `ready`, then the newest value of each key that changes. */
export type Change<Value = unknown> = ({ readonly type: 'put' } & Entry<Value>) | Delete | { readonly type: 'ready' };

export interface WatchOptions {
  /** Ends the watch. */
  readonly signal?: AbortSignal | undefined;
}

export interface MirrorOptions<Value = unknown> extends WatchOptions {
  /** Values for keys that do not exist, or are not known yet. */
  readonly defaults?: Readonly<Record<string, Value>>;
  /** Called with the reason if the mirror is not up to date. Default: prints a warning. */
  readonly onError?: (error: unknown) => void;
}

/** With defaults, you can use a mirror immediately. */
export type Defaults<Value> = Required<Pick<MirrorOptions<Value>, 'defaults'>>;

export const WATCH_OPTIONS = { signal: true } as const;
const MIRROR_OPTIONS = { signal: true, defaults: true, onError: true } as const;

type Put = { readonly type: 'put'; readonly key: string; readonly etag: string } & EncodedValue;
/** A frame with an `id` completes the changes of an instance, so a watch can resume from it on any node. */
type Frame = (Put | Delete | { readonly type: 'reset' | 'ready' | 'bookmark' }) & { readonly id?: string };

/**
 * Returns lists of changes. Each list leads from the state after one instance to that after a later one. After a long
 * interruption, the server sends the whole state again, and this returns only the differences.
 */
async function* steps<Value>(
  requests: Requests,
  prefix: string,
  { signal }: WatchOptions,
  mirroring?: Mirroring,
): AsyncGenerator<readonly Change<Value>[], void> {
  /** The ETags of all keys. */
  const known = new Map<string, string>();
  let { gid } = requests.nodes;
  let isReady = false;
  let after: string | undefined;
  /** Everything received since `after`, by key. */
  let arrived = new Map<string, Put | Delete>();
  const request = () => {
    // A new connection repeats everything since `after`.
    arrived = new Map();
    return { method: 'GET', path: '/kv', query: { prefix, watch: true, after, read: 'local' }, signal } as const;
  };
  const what = `the ${mirroring === undefined ? 'watch' : 'mirror'} of ${prefix || 'all keys'}`;
  for await (const frame of frames<Frame>(requests, what, request, mirroring)) {
    if (frame.type === 'reset') {
      // After a restore, a different value can have the same ETag.
      if (gid !== requests.nodes.gid) for (const key of known.keys()) known.set(key, '');
      gid = requests.nodes.gid;
      // The node sends all keys again, so the missing ones were deleted.
      arrived = new Map(Array.from(known.keys(), (key) => [key, { type: 'delete', key, reason: 'deleted' }]));
    }
    if (frame.type === 'put' || frame.type === 'delete') arrived.set(frame.key, frame);
    if (frame.id === undefined) continue;
    const changes: Change<Value>[] = [];
    for (const change of arrived.values()) {
      const { key } = change;
      if (change.type === 'delete') {
        if (known.delete(key)) changes.push({ type: 'delete', key, reason: change.reason });
      } else if (known.get(key) !== change.etag) {
        known.set(key, change.etag);
        changes.push({ type: 'put', key, etag: change.etag, value: decode(change) as Value });
      }
    }
    if (frame.type === 'ready' && !isReady) changes.push({ type: 'ready' });
    isReady ||= frame.type === 'ready';
    after = frame.id;
    arrived = new Map();
    yield changes;
  }
}

export async function* watch<Value>(
  requests: Requests,
  prefix: string,
  options: WatchOptions,
): AsyncGenerator<Change<Value>, void> {
  checkOptions(options, WATCH_OPTIONS);
  for await (const changes of steps<Value>(requests, prefix, options)) yield* changes;
}

/** With `defaults`, returns the Map immediately, otherwise once it has all keys. */
export function mirror<Value>(
  requests: Requests,
  prefix: string,
  options: MirrorOptions<Value>,
): ReadonlyMap<string, Value> | Promise<ReadonlyMap<string, Value>> {
  checkOptions(options, MIRROR_OPTIONS);
  const defaults = new Map<string, Value>(Object.entries(options.defaults ?? {}));
  const values = new Map(defaults);
  const mirroring = { onError: options.onError, fromStart: options.defaults !== undefined };
  const follow = async (ready: () => void): Promise<void> => {
    for await (const changes of steps<Value>(requests, prefix, options, mirroring)) {
      // Applies all changes synchronously, so that readers never see half a transaction.
      for (const change of changes) {
        if (change.type === 'ready') ready();
        else if (change.type === 'put') values.set(change.key, change.value);
        else if (defaults.has(change.key)) values.set(change.key, defaults.get(change.key) as Value);
        else values.delete(change.key);
      }
    }
  };
  if (mirroring.fromStart) {
    void follow(() => undefined);
    return values;
  }
  return new Promise((resolve, reject) => {
    follow(() => resolve(values)).then(() => reject(aborted(options.signal)), reject);
  });
}
