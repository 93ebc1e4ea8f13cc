// Changes keys with a function: reads the keys, calls the function, and writes the result. If another client has
// changed one of the keys, it starts over.

import { isPaxmeshError, newHistory, PaxmeshError } from './errors.js';
import { repliesIn } from './exchange.js';
import type { CallOptions, ReadAnswer, Requests } from './requests.js';
import { writeJson } from './stringify-json.js';
import { Deadline, pause } from './time.js';
import type { Transaction } from './transaction.js';
import { decode, encode } from './value.js';

export interface UpdateOptions extends CallOptions {
  /** The key expires after this time. Default: its time to live stays the same. */
  readonly ttlMs?: number;
}

const UPDATE_MS = 15_000;
/** Longest pause after the first conflict. It doubles with each further one. */
const PAUSE_MS = 5;
const PAUSE_MS_MAX = 100;
/** Caps the estimate for the calls of the next attempt. Slower calls were waiting out an outage, which is unlikely to repeat. */
const CALLS_MS_MAX = 1000;

/** Missing keys are undefined, both in the arguments of `change` and in its result. */
export async function update(
  requests: Requests,
  transact: () => Transaction,
  keys: readonly string[],
  change: (values: readonly unknown[]) => Promise<readonly unknown[]>,
  { timeoutMs = UPDATE_MS, signal, ttlMs }: UpdateOptions,
): Promise<readonly unknown[]> {
  if (new Set(keys).size < keys.length) throw new PaxmeshError('invalid-request', 'a key is listed twice');
  const deadline = new Deadline(timeoutMs);
  for (let conflicts = 1; ; conflicts++) {
    const startedMs = deadline.leftMs;
    const entries = await read(requests, keys, deadline, signal);
    const transaction = transact();
    for (const [index, key] of keys.entries()) transaction.if(key, entries[index]?.etag ?? null);
    const values = entries.map((entry) => (entry === null ? undefined : decode(entry)));
    // Encoded before the call, because `change` may modify the objects that it gets.
    const texts = values.map(textOf);
    const readMs = deadline.leftMs;
    const changed = await change(values);
    const changeMs = readMs - deadline.leftMs;
    let hasWrites = false;
    for (const [index, key] of keys.entries()) {
      const value = changed[index];
      // Unchanged keys are only checked, so that other clients can use them at the same time without a conflict.
      if (textOf(value) === texts[index] && ttlMs === undefined) continue;
      hasWrites = true;
      if (value === undefined) transaction.delete(key);
      else transaction.put(key, value, ttlMs === undefined ? { keepTtl: true } : { ttlMs });
    }
    if (!hasWrites) return changed;
    try {
      const { succeeded } = await transaction.commit({ timeoutMs: deadline.leftMs, signal });
      if (succeeded) return changed;
    } catch (error) {
      if (newHistory(error) === null) throw error;
    }
    const pauseMs = Math.random() * Math.min(PAUSE_MS * 2 ** (conflicts - 1), PAUSE_MS_MAX);
    const callsMs = startedMs - deadline.leftMs - changeMs;
    // Only start another attempt if it will probably finish in time, because a commit that is interrupted can have an unknown
    // outcome.
    if (deadline.leftMs < pauseMs + 2 * (changeMs + Math.min(callsMs, CALLS_MS_MAX))) {
      const detail = `other clients kept changing ${keys.join(' or ')}, so no update fit into ${timeoutMs} ms`;
      throw new PaxmeshError('precondition-failed', detail);
    }
    await pause(pauseMs, signal);
  }
}

/** Returns all keys as of the same instance. */
async function read(
  requests: Requests,
  keys: readonly string[],
  deadline: Deadline,
  signal: AbortSignal | undefined,
): Promise<readonly (ReadAnswer | null)[]> {
  const request = { method: 'POST', path: '/reads', lines: keys.map((key) => ({ key })) } as const;
  const answer = await requests.send(request, { timeoutMs: deadline.leftMs, signal });
  const replies = repliesIn<ReadAnswer>(answer, request.lines);
  // A busy node might not have read all of them.
  if (replies.some((reply) => isPaxmeshError(reply, 'overloaded')) && deadline.leftMs > PAUSE_MS_MAX) {
    await pause(PAUSE_MS_MAX, signal);
    return read(requests, keys, deadline, signal);
  }
  return replies.map((reply) => {
    if (!(reply instanceof PaxmeshError)) return reply;
    if (isPaxmeshError(reply, 'key-not-found')) return null;
    throw reply;
  });
}

function textOf(value: unknown): string | undefined {
  return value === undefined ? undefined : writeJson(encode(value));
}
