// Lets clients add to a key, and write another one with If-Match, through any node. Each acknowledged change must return
// a unique number that is higher than all that were acknowledged before it was sent.
import assert from 'node:assert/strict';
import { lostAnswer } from '../cluster/load.js';
import { pause } from '../cluster/node-process.js';

const TIMEOUT_MS = 1000;
/** Time that an answer may take beyond the time limit of its request, because the machine may be busy. */
const ANSWER_MS = 2000;
const RETRY_MS = 20;
const THINK_MS = 5;

interface Answer {
  readonly outcome: 'done' | 'none' | 'unknown';
  readonly status: number;
  readonly json: unknown;
  readonly etag: string | null;
}

/** A number in the cluster that clients can increase. */
export interface SharedNumber {
  readonly name: string;
  read(url: string): Promise<number | null>;
  /** Prepares one change; null when the node at `url` cannot answer now. The change may be sent several times. */
  prepare(url: string): Promise<Change | null>;
}

type Change = (url: string, key: string | null) => Promise<Raised>;

/** `refused`: neither this attempt nor an earlier one with the same key has changed anything, nor will it. */
type Raised =
  | { readonly outcome: 'done'; readonly value: number }
  | { readonly outcome: 'refused' | 'none' | 'unknown' };

export const SUM: SharedNumber = {
  name: 'sum',
  async read(url) {
    const { outcome, status, json } = await send(url, 'GET', '/kv/sum', {});
    if (status === 404) return 0;
    return outcome === 'done' ? (json as number) : null;
  },
  async prepare() {
    return async (url, key) => {
      const { outcome, json } = await send(url, 'PATCH', '/kv/sum', keyed(key), { add: 1 });
      return outcome === 'done' ? { outcome, value: (json as { value: number }).value } : { outcome };
    };
  },
};

export const REGISTER: SharedNumber = {
  name: 'key',
  async read(url) {
    return (await readRegister(url))?.value ?? null;
  },
  async prepare(from) {
    const seen = await readRegister(from);
    if (seen === null) return null;
    const condition: Record<string, string> = seen.etag === null ? { 'if-none-match': '*' } : { 'if-match': seen.etag };
    return async (url, key) => {
      const { outcome, status } = await send(url, 'PUT', '/kv/total', { ...keyed(key), ...condition }, seen.value + 1);
      if (outcome === 'done') return { outcome, value: seen.value + 1 };
      // An ETag that is gone never returns.
      return { outcome: status === 412 ? 'refused' : outcome };
    };
  },
};

async function readRegister(url: string): Promise<{ readonly value: number; readonly etag: string | null } | null> {
  const { outcome, status, json, etag } = await send(url, 'GET', '/kv/total', {});
  if (status === 404) return { value: 0, etag: null };
  return outcome === 'done' ? { value: json as number, etag } : null;
}

const keyed = (key: string | null): Record<string, string> => (key === null ? {} : { 'idempotency-key': key });

async function send(
  url: string,
  method: string,
  path: string,
  headers: Readonly<Record<string, string>>,
  body?: unknown,
): Promise<Answer> {
  try {
    const answer = await fetch(`${url}/v1/groups/main${path}?timeoutMs=${TIMEOUT_MS}`, {
      method,
      headers: body === undefined ? headers : { ...headers, 'content-type': 'application/json' },
      ...(body === undefined ? {} : { body: JSON.stringify(body) }),
      signal: AbortSignal.timeout(TIMEOUT_MS + ANSWER_MS),
    });
    const json = await answer.json();
    const { status } = answer;
    const outcome = answer.ok ? 'done' : (json as { outcome: 'none' | 'unknown' }).outcome;
    return { outcome, status, json, etag: answer.headers.get('etag') };
  } catch (error) {
    return { outcome: lostAnswer(error as Error).type, status: 0, json: null, etag: null };
  }
}

interface Acknowledged {
  readonly value: number;
  readonly sentAt: number;
  readonly answeredAt: number;
}

let clients = 0;

/** Runs clients that increase a number until they are stopped, and records the acknowledged changes. */
export class NumberLoad {
  readonly changes: Acknowledged[] = [];
  unknown = 0;
  readonly #number: SharedNumber;
  readonly #urls: readonly string[];
  readonly #thinkMs: number;
  #running: Promise<unknown> = Promise.resolve();
  #isStopping = false;

  constructor(number: SharedNumber, urls: readonly string[], thinkMs = THINK_MS) {
    this.#thinkMs = thinkMs;
    this.#number = number;
    this.#urls = urls;
  }

  /** One client for each node. Every second client sends no idempotency key, so it cannot retry. */
  start(): void {
    this.#isStopping = false;
    this.#running = Promise.all(this.#urls.map((_, index) => this.#run(index, index % 2 === 0)));
  }

  async stop(): Promise<void> {
    this.#isStopping = true;
    await this.#running;
  }

  async close(): Promise<void> {
    await this.stop();
  }

  /** Throws when the answers, or the present values of the nodes, cannot come from one number that is increased by one at a time. */
  async verify(): Promise<void> {
    const { name } = this.#number;
    const values = new Set(this.changes.map(({ value }) => value));
    assert.equal(values.size, this.changes.length, `${name}: two acknowledged changes gave the same number`);
    this.#checkOrder();
    for (const url of this.#urls) {
      let now = await this.#number.read(url);
      for (let tries = 0; now === null && tries < 100; tries++) {
        await pause(RETRY_MS);
        now = await this.#number.read(url);
      }
      assert.ok(now !== null, `${name}: ${url} does not answer`);
      const highest = this.changes.length + this.unknown;
      const bounds = `${this.changes.length} changes were acknowledged, and ${this.unknown} are unknown`;
      assert.ok(now >= this.changes.length && now <= highest, `${name}: ${url} says ${now}, but ${bounds}`);
    }
  }

  #checkOrder(): void {
    const byAnswer = [...this.changes].sort((a, b) => a.answeredAt - b.answeredAt);
    let answered = 0;
    let highest = 0;
    for (const change of [...this.changes].sort((a, b) => a.sentAt - b.sentAt)) {
      for (; (byAnswer[answered]?.answeredAt ?? Number.POSITIVE_INFINITY) < change.sentAt; answered++) {
        highest = Math.max(highest, byAnswer[answered]?.value ?? 0);
      }
      const text = `${this.#number.name}: a change gave ${change.value} after ${highest} had been acknowledged`;
      assert.ok(change.value > highest, text);
    }
  }

  async #run(index: number, retries: boolean): Promise<void> {
    const name = `${process.pid}.${clients++}`;
    for (let n = 0, at = index; !this.#isStopping; n++) {
      const sentAt = performance.now();
      const change = await this.#number.prepare(this.#url(at));
      const raised = change === null ? null : await this.#send(change, at, retries ? `${name}.${n}` : null);
      if (raised?.outcome === 'done') {
        this.changes.push({ value: raised.value, sentAt, answeredAt: performance.now() });
      } else {
        if (raised?.outcome === 'unknown') this.unknown++;
        at++;
      }
      await pause(this.#thinkMs);
    }
  }

  /** Sends a change, and with an idempotency key again through the next node while its outcome is unknown. */
  async #send(change: Change, from: number, key: string | null): Promise<Raised> {
    let raised = await change(this.#url(from), key);
    if (key === null || raised.outcome !== 'unknown') return raised;
    for (let at = from + 1; !this.#isStopping; at++) {
      await pause(RETRY_MS);
      raised = await change(this.#url(at), key);
      if (raised.outcome === 'done' || raised.outcome === 'refused') return raised;
    }
    return { outcome: 'unknown' };
  }

  #url(index: number): string {
    return this.#urls[index % this.#urls.length] ?? '';
  }
}
