// Creates a consumer, and borrows its batches. src/features/consumers/lender.ts is the other side, and explains what loans are for.
import { onAbort } from './abort.js';
import { pauseMsAfter } from './call.js';
import type { Connection } from './connection.js';
import { type ConsumerStart, JSON_BODY, lastInstance, WAIT_MS } from './consumer.js';
import { isAboutNode, isPassing, isPaxmeshError, newHistory } from './errors.js';
import { eventsIn } from './event-stream.js';
import { foreignAnswer, jsonIn, parse } from './exchange.js';
import { type LentBatch, Loan } from './loan.js';
import { processName } from './platform.js';
import type { Requests } from './requests.js';
import { type Retries, retriesOf } from './retries.js';
import { pause } from './time.js';

export type ConsumerRequests = Requests & Pick<Connection, 'drain' | 'holdCommands'>;

export interface NewConsumer {
  readonly streamPrefix: string | undefined;
  readonly machines: readonly string[] | undefined;
  readonly partitions: number;
  readonly from: ConsumerStart | undefined;
}

/** Parameters of `POST G/batches`. */
export interface Terms {
  readonly limit: number;
  readonly transactionLimit: number;
  readonly lendMs: number;
  readonly attempts: number;
}

type Answer = LentBatch | { readonly cursor: null };

/** How long the answer can take after the wait. */
const ANSWER_MS = 2000;
/** After this many batches in a row were lent but never arrived, a proxy probably buffers responses until they end. */
const UNSEEN_MAX = 2;

export class Borrower {
  readonly #requests: ConsumerRequests;
  readonly #name: string;
  readonly #wanted: NewConsumer;
  readonly #stop: AbortSignal;
  readonly #retries: Retries;
  readonly #worker = processName();
  /** The history in which the consumer was created. A restored one might be older than the consumer. */
  #gid: string | null | undefined;
  #creating: Promise<void> | null = null;
  /** A deleted consumer is never created again, because it would repeat all its writes. */
  #wasDeleted = false;
  /** What `from: 'now'` means for this call, once it's known. */
  #now: { readonly gid: string | null; readonly instance: number } | null = null;
  /** Lets the client's commands continue, if they wait for the consumer's start. */
  readonly #releaseCommands: () => void;
  #unseen = 0;
  /** Whether the last request got a batch, so that there are probably more. */
  #isBusy = false;

  /** `stop` ends all waits, but not the loans. */
  constructor(requests: ConsumerRequests, name: string, wanted: NewConsumer, stop: AbortSignal) {
    this.#requests = requests;
    this.#name = name;
    this.#wanted = wanted;
    this.#stop = stop;
    this.#retries = retriesOf(requests.nodes, `consumer ${name}`);
    this.#releaseCommands = wanted.from === 'now' ? requests.holdCommands() : () => undefined;
    onAbort(stop, this.#releaseCommands);
  }

  /** Returns a loan, or null if there was none for a while. Waits for the end of an outage, however long that takes. */
  async next(terms: Terms): Promise<Loan | null> {
    const { nodes } = this.#requests;
    for (let attempts = 1; ; attempts++) {
      try {
        if (this.#gid !== nodes.gid && !this.#wasDeleted) {
          this.#creating ??= this.#create().finally(() => (this.#creating = null));
          await this.#creating;
        }
        const loan = await this.#borrow(terms);
        this.#retries.served();
        return loan;
      } catch (error) {
        if (this.#stop.aborted) return null;
        // Another node might accept the request. But only the lending node reads the log, so that doesn't help with trimmed values.
        const asksNext = isAboutNode(error) && !isPaxmeshError(error, 'instance-trimmed') && attempts < nodes.count;
        this.#wasDeleted ||= isPaxmeshError(error, 'key-not-found') && this.#gid === nodes.gid;
        if (!asksNext && newHistory(error) === null) this.#checkPassing(error);
        await pause(pauseMsAfter(attempts, nodes.count), this.#stop).catch(() => undefined);
      }
    }
  }

  /** Throws an error that waiting can't help with. */
  #checkPassing(error: unknown): void {
    try {
      if (!isPassing(error)) throw error;
      this.#retries.failed(error);
      this.#retries.check(error);
    } catch (final) {
      this.#releaseCommands();
      throw final;
    }
  }

  /**
   * With `from: 'now'`, a value that the app appends after its call must not overtake this request, so the client's commands wait for it.
   * But they can't wait until it succeeds, because on a full store it only does after the app has deleted something. So the end of the log is
   * read first, which works on a full store, and every attempt starts the consumer there.
   */
  async #create(): Promise<void> {
    const { nodes } = this.#requests;
    const options = { signal: this.#stop };
    const report = (error: unknown) => isPassing(error) && this.#retries.failed(error);
    let { from } = this.#wanted;
    if (from === 'now') {
      if (this.#now?.gid !== nodes.gid)
        this.#now = { instance: (await lastInstance(this.#requests, options, report)) + 1, gid: nodes.gid };
      from = this.#now.instance;
    }
    const failed = (error: unknown): void => {
      report(error);
      this.#releaseCommands();
    };
    // The instance must not be used in another history.
    const query = { name: this.#name, ...(this.#now && { gid: this.#now.gid ?? undefined }) };
    const body = JSON.stringify({ ...this.#wanted, from });
    await this.#requests.send({ method: 'PUT', path: '/consumers', query, headers: JSON_BODY, body, failed }, options);
    this.#gid = nodes.gid;
    this.#releaseCommands();
  }

  async #borrow(terms: Terms): Promise<Loan | null> {
    if (this.#stop.aborted) return null;
    const loan = new Loan(this.#requests, this.#name);
    // The node might be sending a batch right now, and would take a hang-up for a crash.
    const forget = onAbort(this.#stop, () => void loan.giveBack());
    try {
      const answer = await this.#request(loan, terms);
      if (answer.cursor === null) return null;
      loan.begin(answer);
      this.#isBusy = true;
      if (!this.#stop.aborted) return loan;
      await loan.giveBack();
      return null;
    } catch (error) {
      if (!isPaxmeshError(error) || error.outcome !== 'unknown') throw error;
      const returned = loan.giveBack().then((wasLent) => {
        if (wasLent && 'silentMs' in error.details) this.#unseen++;
      });
      if (this.#stop.aborted) await returned;
      throw error;
    } finally {
      forget();
    }
  }

  /** The response stays open during the loan, so that the node notices at once if this process dies. */
  async #request(loan: Loan, terms: Terms): Promise<Answer> {
    const { streamPrefix, machines, partitions } = this.#wanted;
    // A local read includes this client's last save, and spares a backlog one round of messages between the nodes for each batch.
    const read = this.#isBusy ? 'local' : undefined;
    this.#isBusy = false;
    // The consumer can be deleted and created again with another filter.
    const expected = { streamPrefix, machines: machines?.join(), partitions };
    const query = { name: this.#name, ...expected, ...terms, read, loan: loan.id, worker: this.#worker, waitMs: WAIT_MS };
    const request = { method: 'POST', path: '/batches', query, waitMs: WAIT_MS, signal: loan.hangUp } as const;
    const { nodes } = this.#requests;
    const silenceMs = WAIT_MS + ANSWER_MS;
    if (this.#unseen >= UNSEEN_MAX) return jsonIn(await nodes.exchange(request, silenceMs, Number.POSITIVE_INFINITY));
    const events = eventsIn(nodes.streamFromOne({ ...request, silenceMs }));
    const { done, value } = await events.next();
    if (done) throw foreignAnswer(200);
    const disconnected = () => loan.disconnected();
    events.next().then(disconnected, disconnected);
    const answer = parse(value, 200) as Answer;
    if (answer.cursor !== null) this.#unseen = 0;
    return answer;
  }
}
