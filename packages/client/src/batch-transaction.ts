import { PaxmeshError } from './errors.js';
import type { Requests } from './requests.js';
import { Transaction, type TransactionContents } from './transaction.js';

/** The limit for the writes of a transaction, and for its conditions. */
const ITEMS_MAX = 1000;

/**
 * The transaction of a consumer's batch. It refuses the two mistakes that would silently lose writes: an early commit, and a write after
 * the function has returned.
 */
export class BatchTransaction extends Transaction {
  readonly #what: string;
  readonly #contents: TransactionContents;

  constructor(requests: Requests, name: string, cursor: string) {
    const contents: TransactionContents = {
      conditions: [],
      writes: [{ saveConsumer: { name, cursor } }],
      hasResults: false,
    };
    super(requests, contents);
    this.#what = `the transaction of consumer ${name}`;
    this.#contents = contents;
  }

  /** How much of the limit for writes and conditions it uses, where 1 is all of it. */
  get usage(): number {
    return Math.max(this.#contents.conditions.length, this.#contents.writes.length) / ITEMS_MAX;
  }

  override commit(): never {
    throw new PaxmeshError(
      'invalid-request',
      `${this.#what} is committed when your function returns; remove the call of commit`,
    );
  }

  async save(): Promise<void> {
    this.#contents.beforeWrite = () => {
      const message = `${this.#what} was already sent without this write; await all work before your function returns`;
      throw new PaxmeshError('invalid-request', message);
    };
    if (this.usage > 1)
      throw new PaxmeshError('too-much-work', `${this.#what} has more than ${ITEMS_MAX - 1} writes or conditions`);
    const { succeeded } = await super.commit();
    if (!succeeded) throw new PaxmeshError('precondition-failed', `a condition in ${this.#what} is not met`);
  }
}
