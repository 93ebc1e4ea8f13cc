// Runs HTTP clients that propose unique values and record the outcome of each call, which a test later compares with the log.
import { host, pause, READY_MS } from './node-process.js';

export type Outcome =
  | { readonly type: 'acknowledged'; readonly instanceId: number; readonly index: number; readonly by: string }
  | { readonly type: 'none' | 'unknown'; readonly code: string; readonly by: string };

export interface Call {
  readonly value: string;
  /** The last answer. */
  readonly outcome: Outcome;
  /** The answers of the attempts that were not acknowledged. */
  readonly failures?: readonly Outcome[];
}

export interface LoadOptions {
  readonly urls: readonly string[];
  readonly group?: string;
  /** Makes each value a key. */
  readonly hasKeys?: boolean;
  readonly clients?: number;
  /** Sends each value to the next node. */
  readonly rotates?: boolean;
  /** Retries each value with its idempotency key on the next node until it is acknowledged. Otherwise a client never changes its node. */
  readonly retries?: boolean;
  readonly timeoutMs?: number;
  readonly thinkMs?: number | undefined;
  /** Bytes of padding in each value. */
  readonly padding?: number;
}

const DRAINING_MS = 1000;
/** Time that an answer may take beyond the time limit of its call, because the machine may be busy. */
const ANSWER_MS = 30_000;
/** The same for the clients of a load, which move on to the next value or node when one stalls. */
const NEXT_MS = 3000;
/** Without a pause, a load takes all the CPU time that the machine has while a test waits for a lease or a restart. */
const REAL_THINK_MS = 15;
/** In the simulated world, time passes more slowly the more clients do. */
const WORLD_THINK_MS = 25;

let loads = 0;

/** Proposes a value once and returns the outcome, which is unknown when the connection broke. */
export async function post(
  url: string,
  body: string,
  key: string | null,
  timeoutMs = 20_000,
  answerMs = ANSWER_MS,
  { group = 'main', hasKeys = false }: Pick<LoadOptions, 'group' | 'hasKeys'> = {},
): Promise<Outcome> {
  const headers: Record<string, string> = { 'content-type': 'application/json' };
  if (hasKeys) headers['paxmesh-machine'] = 'kv';
  if (key !== null) headers['idempotency-key'] = key;
  try {
    const answer = await fetch(`${url}/v1/groups/${group}/proposals?timeoutMs=${timeoutMs}`, {
      method: 'POST',
      headers,
      body: hasKeys ? JSON.stringify({ op: 'put', key: body, value: true }) : body,
      signal: AbortSignal.timeout(timeoutMs + answerMs),
    });
    const json = (await answer.json()) as {
      instanceId: number;
      index: number;
      code: string;
      outcome: 'none' | 'unknown';
    };
    if (answer.status === 201) {
      return { type: 'acknowledged', instanceId: json.instanceId, index: json.index, by: url };
    }
    if (json.outcome !== 'none' && json.outcome !== 'unknown') throw new Error(`no outcome in ${JSON.stringify(json)}`);
    return { type: json.outcome, code: `${answer.status} ${json.code}`, by: url };
  } catch (error) {
    if ((error as Error).message.startsWith('no outcome')) throw error;
    return { ...lostAnswer(error as Error), by: url };
  }
}

/** Returns the outcome of a request for which `fetch` threw. */
export function lostAnswer({ name, cause }: Error): { readonly type: 'none' | 'unknown'; readonly code: string } {
  const code = (cause as { readonly code?: string } | undefined)?.code ?? name;
  return { type: code === 'ECONNREFUSED' ? 'none' : 'unknown', code };
}

export class Load {
  readonly calls: Call[] = [];
  readonly #options: LoadOptions;
  readonly #name = `load${loads++}-${process.pid}`;
  readonly #clients: Promise<void>[];
  #running = true;
  #isLast = false;

  constructor(options: LoadOptions) {
    this.#options = options;
    const { clients = 6 } = options;
    this.#clients = Array.from({ length: clients }, (_, client) => this.#run(client));
  }

  get acknowledged(): readonly Call[] {
    return this.calls.filter(({ outcome }) => outcome.type === 'acknowledged');
  }

  withOutcome(type: Outcome['type']): readonly Call[] {
    return this.calls.filter((call) => call.outcome.type === type);
  }

  /** Waits for `count` more acknowledgments, so that a fault happens under load. */
  async progress(count: number, by?: string): Promise<void> {
    const seen = () => this.acknowledged.filter(({ outcome }) => by === undefined || outcome.by === by).length;
    const wanted = seen() + count;
    const until = performance.now() + READY_MS;
    while (seen() < wanted) {
      if (performance.now() > until) {
        const last = this.calls.slice(-5).map(({ outcome }) => JSON.stringify(outcome));
        throw new Error(`no ${count} further acknowledgments in ${READY_MS} ms; the last answers: ${last.join(' ')}`);
      }
      await pause(10);
    }
  }

  close(): Promise<void> {
    return this.stop();
  }

  /** Resolves when every client has finished its present value. */
  async finish(): Promise<void> {
    this.#isLast = true;
    await Promise.all(this.#clients);
  }

  async stop(): Promise<void> {
    this.#running = false;
    await Promise.all(this.#clients);
  }

  async #run(client: number): Promise<void> {
    const {
      urls,
      retries = false,
      timeoutMs = 5000,
      thinkMs = host === null ? REAL_THINK_MS : WORLD_THINK_MS,
      padding = 0,
    } = this.#options;
    let at = client;
    for (let n = 0; this.#running && !this.#isLast; n++) {
      const value = JSON.stringify({ from: `${this.#name}.${client}`, n, pad: 'x'.repeat(padding) });
      const key = retries ? `${this.#name}.${client}.${n}` : null;
      let outcome: Outcome;
      const failures: Outcome[] = [];
      for (;;) {
        outcome = await post(urls[at % urls.length] ?? '', value, key, timeoutMs, NEXT_MS, this.#options);
        if (outcome.type === 'acknowledged') break;
        failures.push(outcome);
        // A node that shuts down asks its clients to wait.
        await pause(outcome.code === '503 draining' ? DRAINING_MS : 20);
        if (!retries || !this.#running) break;
        at++;
      }
      const mayBeApplied = failures.some(({ type }) => type === 'unknown');
      if (outcome.type === 'none' && mayBeApplied) outcome = { ...outcome, type: 'unknown' };
      if (this.#options.rotates === true) at++;
      this.calls.push({ value, outcome, failures });
      await pause(thinkMs);
    }
  }
}
