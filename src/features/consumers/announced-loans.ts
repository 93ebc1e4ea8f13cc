// Counts the crashes that take a batch's lender with them.
//
// A lender counts a crash when a loan's caller disappears. But in an app that embeds its nodes, the caller can be the lender's own
// process, or one that the lender needs for its majority. Nothing is counted then, and the next lender passes the same values to
// the next process, forever. So a doubtful loan is committed to the partition's row before its batch is sent:
//
//   a lends the batch to its own process, and dies         nothing is recorded
//   b takes over, and announces its loan of that batch     instance 7
//   b dies too
//   c finds the loan in the row, and adopts it             it waits for a renewal, as for any loan
//   no renewal comes, so c counts a crash                  instance 8, and the search in failures.ts has begun
//
// A loan is doubtful if its partition is searching for a bad value, or if an earlier loan of its batch might have ended in a crash
// that wasn't counted: that loan was abandoned here, or the batch was already waiting when this node began to lend. All other loans
// stay in memory, so a healthy consumer pays one more commit for each partition that has work during a failover, and otherwise only
// its saves.
//
// The commands of machines are announced for the same reason (machines/announcements.ts), but they run on nodes, whose restarts
// the cluster sees. A batch can run in any process, which may well survive its lender. So the evidence here is that a loan's
// renewals have ended, and never that its lender has.
//
// Invariants:
//
// 1. An announced loan stays in the row until its cursor is used, its caller returns it, or it's counted. A lender that stops or
//    excuses it only forgets it, and it's adopted again. Otherwise a crash during a failover would go uncounted.
// 2. It's counted at most once, because the command names it, and does nothing once it has left the row. Otherwise two lenders
//    could both count it.
// 3. A caller that survives keeps renewing the loan, or keeps returning it until a node has answered (the client's late-returns.ts).
//    Otherwise an outage would count as a crash.
import type { FastifyBaseLogger } from 'fastify';
import type { Millis } from '../../core/ids.js';
import type { GroupApi } from '../../engine/api.js';
import { PaxmeshError } from '../../engine/errors.js';
import { jsonDraft } from '../../state/state-machine.js';
import type { Page } from '../../state/tables/entries.js';
import type { Batch } from './batches.js';
import { CONSUMER, CONSUMERS_MAX } from './consumers.js';
import type { Abandonment } from './failures.js';
import type { Loan } from './loan.js';
import { type Consumer, hasWork, type Partition } from './partition.js';

/** The announced loans of all consumers of a group. */
export class AnnouncedLoans {
  readonly #group: GroupApi;
  readonly #log: FastifyBaseLogger;
  /** The ETag with which a partition is doubtful, by `keyOf`. Null until this node lends. */
  #doubts: Map<string, string> | null = null;

  constructor(group: GroupApi, log: FastifyBaseLogger) {
    this.#group = group;
    this.#log = log;
  }

  /** Must be called before this node waits for a batch to lend. */
  lendingStarted(): void {
    if (this.#doubts !== null) return;
    const query = { prefix: '', after: null, limit: CONSUMERS_MAX };
    const page = this.#group.machines.present(CONSUMER, query) as Page<Consumer> | undefined;
    if (page === undefined) return;
    this.#doubts = new Map();
    for (const { partitions } of page.items) for (const partition of partitions.filter(hasWork)) this.doubt(partition);
  }

  lendingStopped(): void {
    this.#doubts = null;
  }

  /** Makes the loans of this partition doubtful until its cursor is used. */
  doubt(partition: Partition): void {
    this.#doubts?.set(keyOf(partition), partition.etag);
  }

  isDoubtful(partition: Partition): boolean {
    return partition.suspects > 0 || this.#doubts === null || this.#doubts.get(keyOf(partition)) === partition.etag;
  }

  /** Announces a doubtful loan. If this throws, the batch must not be sent. A caller without an id couldn't show that it's alive. */
  async announceIfDoubtful(loan: Loan, batch: Batch, cursor: string, lendMs: Millis): Promise<void> {
    const { partition, borrower } = loan;
    const isDoubtful = this.isDoubtful(partition);
    if (!isDoubtful || borrower.id === null || batch.first === null) return;
    const { id, worker } = borrower;
    // The next lender can't know what else the process got after this commit.
    const isShared = worker !== null && !loan.isExclusive;
    const terms = { loan: id, worker, lendMs, isShared, isOneTransaction: batch.isOneTransaction, ...batch.first };
    await this.#submit({ op: 'announce', name: partition.name, cursor, ...terms }).catch((error: unknown) => {
      if (!(error instanceof PaxmeshError) || error.code !== 'precondition-failed') throw error;
      throw new PaxmeshError('catching-up', 'another node has lent this batch; try again');
    });
  }

  /** Returns the partition whose row on this node has this loan. */
  find(name: string, id: string | null): Partition | undefined {
    const consumer = this.#group.machines.present(CONSUMER, name) as Consumer | null | undefined;
    return consumer?.partitions.find(({ announced }) => announced !== null && announced.loan === id);
  }

  /** Ends a loan without an attempt. Returns false if it isn't announced. */
  async withdraw(name: string, id: string | null): Promise<boolean> {
    const partition = this.find(name, id)?.index;
    if (partition !== undefined) await this.#submit({ op: 'withdraw', name, partition, loan: id });
    return partition !== undefined;
  }

  /** Counts an attempt. Never rejects: if the commit fails, the loan stays in the row, and is counted later. */
  abandon({ partition: { name, index }, borrower }: Loan, abandonment: Abandonment): Promise<void> {
    return this.unlessRefused(
      this.#submit({ op: 'abandon', name, partition: index, loan: borrower.id, ...abandonment }),
    );
  }

  /** Waits for a commit that no request is waiting for, and that an outage may prevent. */
  async unlessRefused(commit: Promise<unknown>): Promise<void> {
    await commit.catch((err: unknown) => {
      if (!(err instanceof PaxmeshError)) this.#log.error({ err }, 'unexpected error');
    });
  }

  #submit(command: object): Promise<unknown> {
    return this.#group.proposals.submit({ machine: CONSUMER, ...jsonDraft(command) }, {});
  }
}

function keyOf({ name, index }: Partition): string {
  return `${name}/${index}`;
}
