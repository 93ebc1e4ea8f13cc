// A queue of calls. Those that wait at the same time share a request, and only a limited number of requests run concurrently.
import { Call, type CallContext, type NewCall, pauseMsAfter } from './call.js';
import { isAboutNode, isOutage, PaxmeshError } from './errors.js';
import type { TimeLimits } from './nodes.js';
import { clock } from './platform.js';

/**
 * Maximum characters per request, so that it passes proxies with the usual limit of 1 MB. A larger command is sent
 * separately.
 */
const CHARACTERS_MAX = 256 * 1024;
/** Requests are sized so that nodes can answer them in this time. A renewal then never waits long behind a burst. */
const ANSWER_MS = 500;
const CALLS_PER_REQUEST_MIN = 50;

type Batch<Item> = readonly [Item, ...Item[]];

/** Sends one request. Resolves with a reply for each call, or rejects with one error for all. */
export type Send<Sent, Result> = (
  calls: Batch<{ readonly sent: Sent; readonly key: string | null; readonly hasUnansweredAttempt: boolean }>,
  limits: TimeLimits,
) => Promise<readonly (Result | PaxmeshError)[]>;

/** Holds back a queue. Resolves to true if the waiting calls can be sent, or to false to be called again. Must not reject. */
export type Gate = () => Promise<boolean>;

interface QueueLimits {
  /** How many requests run concurrently. */
  readonly requestsMax: number;
  /** Maximum number of calls per request. */
  readonly callsMax: number;
}

export class CallQueue<Sent, Result extends object> {
  readonly #context: CallContext;
  readonly #limits: QueueLimits;
  readonly #send: Send<Sent, Result>;
  /** Calls from index `#next` on wait to be sent. */
  #calls: Call<Sent, Result>[] = [];
  #next = 0;
  #requests = 0;
  /** How many calls share a request at the moment. */
  #callsPerRequest: number;
  #isFlushDue = false;
  readonly #gates = new Set<Gate>();
  #isAtGates = false;
  /** For each `inOrderOf`, the calls that were sent and haven't ended, oldest first. */
  readonly #unanswered = new Map<string, Set<Call<Sent, Result>>>();

  constructor(context: CallContext, limits: QueueLimits, send: Send<Sent, Result>) {
    this.#context = context;
    this.#limits = limits;
    this.#send = send;
    this.#callsPerRequest = Math.min(CALLS_PER_REQUEST_MIN, limits.callsMax);
  }

  /** Throws if an option is wrong, or the signal has fired. */
  add(call: NewCall<Sent, Result>): void {
    this.#calls.push(new Call(call, this.#context, this.#onEnd));
    if (this.#calls.length - this.#next === 1) this.#flushSoon();
  }

  get hasGates(): boolean {
    return this.#gates.size > 0;
  }

  /** Asks `gate` before anything is sent, until the returned function is called. */
  addGate(gate: Gate): () => void {
    this.#gates.add(gate);
    return () => {
      this.#gates.delete(gate);
      this.#flushSoon();
    };
  }

  /**
   * Flushes in a microtask, so that calls that are made together share a request. Uses a promise, because fake timers in tests
   * replace queueMicrotask.
   */
  #flushSoon(): void {
    if (this.#isFlushDue) return;
    this.#isFlushDue = true;
    void Promise.resolve().then(() => {
      this.#isFlushDue = false;
      this.#flush();
    });
  }

  #flush(): void {
    if (this.#gates.size === 0) this.#sendWaiting();
    else if (!this.#isAtGates) void this.#passGates();
  }

  async #passGates(): Promise<void> {
    this.#isAtGates = true;
    while (this.#gates.size > 0 && this.#calls.some(({ isOpen }, at) => isOpen && at >= this.#next)) {
      const asked = [...this.#gates];
      const answers = await Promise.all(asked.map((gate) => gate()));
      if (answers.includes(false) || [...this.#gates].some((gate) => !asked.includes(gate))) continue;
      this.#sendWaiting();
      break;
    }
    this.#isAtGates = false;
  }

  #sendWaiting(): void {
    while (this.#requests < this.#limits.requestsMax) {
      const taken = this.#take();
      if (taken.length === 0) return;
      for (const call of taken) call.checkHistory();
      const calls = taken.filter(({ isOpen }) => isOpen);
      if (isBatch(calls)) void this.#attempt(calls);
    }
  }

  /** Removes and returns calls that can share a request, up to the first that must wait. */
  #take(): Call<Sent, Result>[] {
    const taken: Call<Sent, Result>[] = [];
    const mayFollow = this.#orderCheck();
    let characters = 0;
    for (; taken.length < this.#callsPerRequest; this.#next++) {
      const call = this.#calls[this.#next];
      if (call === undefined) break;
      if (!call.isOpen) continue;
      characters += call.characters;
      if (!mayFollow(call) || (characters > CHARACTERS_MAX && taken.length > 0)) break;
      taken.push(call);
    }
    if (this.#next * 2 >= this.#calls.length) {
      this.#calls = this.#calls.slice(this.#next);
      this.#next = 0;
    }
    return taken;
  }

  /**
   * Returns a check for the calls of one request, in their order. Requests can overtake each other, even after a timeout. So
   * a call is only sent if each earlier one with its `inOrderOf` has ended, or comes before it in the same request.
   */
  #orderCheck(): (call: Call<Sent, Result>) => boolean {
    const earlier = new Map<string, Iterator<Call<Sent, Result>, undefined>>();
    return (call) => {
      const { inOrderOf } = call;
      if (inOrderOf === undefined) return true;
      const sent = earlier.get(inOrderOf) ?? this.#unanswered.get(inOrderOf)?.values();
      if (sent === undefined) return true;
      earlier.set(inOrderOf, sent);
      return (sent.next().value ?? call) === call;
    };
  }

  readonly #onEnd = (call: Call<Sent, Result>): void => {
    const { inOrderOf } = call;
    if (inOrderOf === undefined) return;
    const sent = this.#unanswered.get(inOrderOf);
    if (sent?.delete(call) === true && sent.size === 0) this.#unanswered.delete(inOrderOf);
    if (this.#next < this.#calls.length) this.#flushSoon();
  };

  async #attempt(calls: Batch<Call<Sent, Result>>): Promise<void> {
    const sentAt = clock.now();
    for (const call of calls) {
      const { inOrderOf } = call;
      if (inOrderOf !== undefined)
        this.#unanswered.set(inOrderOf, (this.#unanswered.get(inOrderOf) ?? new Set<typeof call>()).add(call));
      call.beginAttempt();
    }
    this.#requests += 1;
    let replies: readonly (Result | PaxmeshError)[];
    try {
      replies = await this.#send(calls, limitsFor(calls, sentAt));
    } catch (thrown) {
      const error = thrown instanceof PaxmeshError ? thrown : unsendable(thrown);
      replies = calls.map(() => error);
    }
    this.#requests -= 1;
    this.#adaptCallsPerRequest(calls.length, clock.now() - sentAt);
    const overtaken = overtakenIn(calls, replies);
    for (const [index, reply] of replies.entries()) calls[index]?.endAttempt(reply, overtaken.has(index));
    const open = calls.filter(({ isOpen }) => isOpen);
    if (open.length > 0) this.#repeat(open);
    this.#flush();
  }

  /** Puts the calls first in the queue, after a pause if all nodes have failed. */
  #repeat(calls: readonly Call<Sent, Result>[]): void {
    const sendAgain = (): void => {
      this.#calls = [...calls, ...this.#calls.slice(this.#next)];
      this.#next = 0;
      this.#flush();
    };
    const pauseMs = pauseMsAfter(Math.max(...calls.map(({ attempts }) => attempts)), this.#context.nodes.count);
    if (pauseMs === 0) sendAgain();
    else clock.setTimeout(sendAgain, pauseMs);
  }

  /** Adjusts how many calls share a request, based on how long the nodes took. */
  #adaptCallsPerRequest(answered: number, tookMs: number): void {
    if (answered < this.#callsPerRequest) return;
    const manageable = Math.round(answered * Math.min(2, ANSWER_MS / tookMs));
    this.#callsPerRequest = Math.min(this.#limits.callsMax, Math.max(CALLS_PER_REQUEST_MIN, manageable));
  }
}

function isBatch<Item>(items: readonly Item[]): items is Batch<Item> {
  return items.length > 0;
}

/** Returns the indexes of the failed calls after which a node might have run another call with the same `inOrderOf`. */
function overtakenIn(
  calls: readonly { readonly inOrderOf: string | undefined }[],
  replies: readonly object[],
): ReadonlySet<number> {
  const overtaken = new Set<number>();
  if (!replies.some((reply) => reply instanceof PaxmeshError)) return overtaken;
  const later = new Map<string, object>();
  const uncertain = new Set<string>();
  for (let index = replies.length - 1; index >= 0; index--) {
    const [inOrderOf, reply] = [calls[index]?.inOrderOf, replies[index]];
    if (inOrderOf === undefined || reply === undefined) continue;
    // If the whole request has failed, all calls have the same error object, and none has overtaken another.
    if ((later.get(inOrderOf) ?? reply) !== reply) overtaken.add(index);
    else if (!isOutage(reply) && !isAboutNode(reply)) later.set(inOrderOf, reply);
    // A later call that has timed out can still be applied. That keeps the order unless the node has refused this one.
    if (!(reply instanceof PaxmeshError)) continue;
    if (reply.outcome !== 'none') uncertain.add(inOrderOf);
    else if (uncertain.has(inOrderOf)) overtaken.add(index);
  }
  return overtaken;
}

/** A request gets the longest time that any of its calls has. */
function limitsFor(calls: readonly { readonly attemptMs: number; readonly endsAt: number }[], now: number): TimeLimits {
  let timeoutMs = 0;
  let wholeMs = 0;
  for (const { attemptMs, endsAt } of calls) {
    wholeMs = Math.max(wholeMs, endsAt - now);
    timeoutMs = Math.max(timeoutMs, Math.min(attemptMs, endsAt - now));
  }
  return { timeoutMs, wholeMs };
}

function unsendable(thrown: unknown): PaxmeshError {
  const reason = thrown instanceof Error ? thrown.message : String(thrown);
  return new PaxmeshError('invalid-request', `the request cannot be sent: ${reason}`);
}
