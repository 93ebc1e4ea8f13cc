// Commits the functions that an app passes to `update`. Those that wait together share a proposal. They run again if
// something that they've read has changed, but not once their changes may have taken effect.
import { performance } from 'node:perf_hooks';
import { setTimeout as pause } from 'node:timers/promises';
import {
  type AppFunction,
  forApp,
  type InstanceId,
  type Messages,
  type Millis,
  ofCaller,
  PaxmeshError,
  report,
} from 'paxmesh/feature';
import type { GroupCopy, SharedGroup } from './group-copy.js';
import type { JobStore } from './jobs/job-run.js';
import type { JobQueues } from './jobs/jobs.js';
import { sharedIn } from './state/shared-objects.js';
import { commandFor, type HeldJob, SHARED, type Update } from './state/update-command.js';
import type { Transaction } from './update/transaction.js';

/** Most functions in one proposal. */
const CALLS_MAX = 1000;
/** How long an update waits for the node to start. */
const START_MS = 15_000;
/** Calls that have waited for others get at least this time. */
const TIMEOUT_MS_MIN = 1000;
const RETRY_MS = 20;
/** Errors that can pass within the time limit of an update. */
const PASSING: readonly string[] = ['catching-up', 'store-unavailable', 'overloaded', 'no-quorum'];
/** Errors that one of several functions can have caused. */
const ABOUT_CALL: readonly string[] = ['value-too-large', 'command-rejected', 'too-much-work', 'lock-held'];
/** Failed calls are split into quarters. Halves would take as many attempts, but more of them fail, which can take long. */
const PARTS = 4;

interface Call {
  readonly change: AppFunction<() => unknown>;
  /** The job that has called `update`. */
  readonly held: HeldJob | undefined;
  /** The step of the job whose result the function returns. */
  readonly step: string | undefined;
  readonly deadline: Millis;
  readonly resolve: (result: unknown) => void;
  readonly reject: (error: unknown) => void;
}

/** What the functions of one proposal did. */
interface Attempt {
  readonly group: SharedGroup;
  readonly transaction: Transaction;
  readonly update: Update;
  /** Each resolves or rejects one call. */
  readonly answers: readonly (() => void)[];
}

/** An attempt that has taken effect. */
interface Accepted extends Attempt {
  /** Null if it had nothing to commit. */
  readonly instanceId: InstanceId | null;
}

interface Parts {
  readonly copy: GroupCopy;
  readonly jobs: Pick<JobQueues, 'add'>;
  readonly messages: Pick<Messages, 'publish'>;
  readonly timeoutMs: Millis;
  /** Calls `work` while shared objects show and change what a new transaction sees. */
  within<Result>(group: SharedGroup, work: (transaction: Transaction) => Result): Result;
}

export class UpdateQueue implements JobStore {
  readonly #parts: Parts;
  /** Identifies this process to the others. */
  readonly #id = Math.random().toString(36).slice(2);
  readonly #waiting: Call[] = [];
  #isRunning = false;
  #hasWarned = false;

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  /** See JobStore. */
  submit<Result>(change: () => Result, held?: HeldJob, step?: string): Promise<Result> {
    const { copy, timeoutMs } = this.#parts;
    const answered = new Promise((resolve, reject) => {
      const deadline = performance.now() + (copy.load() ? timeoutMs : START_MS);
      this.#waiting.push({ change: ofCaller(change), held, step, deadline, resolve, reject });
      if (!this.#isRunning) void this.#runAll();
    });
    return answered as Promise<Result>;
  }

  async #runAll(): Promise<void> {
    this.#isRunning = true;
    while (this.#waiting.length > 0) await this.#run(this.#waiting.splice(0, CALLS_MAX), this.#waiting);
    this.#isRunning = false;
  }

  /** Answers all these calls. `later`: those that come right after them, and can join them. */
  async #run(calls: Call[], later: Call[]): Promise<void> {
    let accepted: Accepted;
    try {
      accepted = await this.#commit(calls, later);
    } catch (error) {
      const mayBeOfOne = !(error instanceof PaxmeshError) || ABOUT_CALL.includes(error.code);
      if (mayBeOfOne && calls.length > 1) await this.#runInParts(calls, later);
      else for (const { reject } of calls) reject(forApp(error));
      return;
    }
    const { group, instanceId, answers } = accepted;
    // If the store was away, another node has reported the outcome, and this one still has to apply the change.
    const isApplied = () => instanceId === null || group.log.applied >= instanceId;
    if (!isApplied()) await group.log.waitUntil(isApplied, this.#parts.timeoutMs);
    moveReferences(accepted);
    // A message must not arrive before its change. Null tells the subscribers that some are lost.
    for (const message of isApplied() ? accepted.transaction.messages : [null]) this.#parts.messages.publish(message);
    for (const answer of answers) answer();
  }

  async #runInParts(calls: readonly Call[], later: Call[]): Promise<void> {
    const size = Math.ceil(calls.length / PARTS);
    for (let from = 0; from < calls.length; from += size) {
      await this.#run(calls.slice(from, from + size), from + size < calls.length ? [] : later);
    }
  }

  /** Runs the functions until nothing that they've read has changed in between. Can move calls from `later` to `calls`. */
  async #commit(calls: Call[], later: Call[]): Promise<Accepted> {
    const deadline = Math.max(calls[0]?.deadline ?? 0, performance.now() + TIMEOUT_MS_MIN);
    let accepted = await this.#tryUntil(deadline, (timeoutMs) => {
      const attempt = this.#attempt(calls);
      return storesSomething(attempt) ? this.#propose(attempt, timeoutMs) : this.#confirm(attempt, timeoutMs);
    });
    while (accepted === 'outdated') {
      await this.#untilReserved();
      calls.push(...later.splice(0, CALLS_MAX - calls.length));
      // Another server was faster, so the time limit begins again. Even an update without changes is proposed now,
      // because that ends this server's turn, and the others don't have to wait for it.
      const renewed = performance.now() + this.#parts.timeoutMs;
      accepted = await this.#tryUntil(renewed, (timeoutMs) => this.#propose(this.#attempt(calls), timeoutMs));
    }
    return accepted;
  }

  /** Repeats `work` during an outage, as long as it has had no effect. */
  async #tryUntil(
    deadline: Millis,
    work: (timeoutMs: Millis) => Promise<Accepted | 'outdated'>,
  ): Promise<Accepted | 'outdated'> {
    for (; ; await pause(RETRY_MS)) {
      try {
        return await work(Math.max(1, Math.ceil(deadline - performance.now())));
      } catch (error) {
        if (!(error instanceof PaxmeshError) || error.outcome !== 'none') throw error;
        if (error.code === 'precondition-failed') return 'outdated';
        if (!PASSING.includes(error.code) || performance.now() + RETRY_MS > deadline) throw error;
      }
    }
  }

  /** Runs each function once. */
  #attempt(calls: readonly Call[]): Attempt {
    const group = this.#parts.copy.useLoaded();
    const base = group.log.applied;
    return this.#parts.within(group, (transaction) => {
      const startedAt = performance.now();
      const held: HeldJob[] = [];
      const answers = calls.map((call) => {
        try {
          const result = this.#call(call, transaction);
          if (call.held !== undefined) held.push(withStep(call.held, call.step, result));
          return () => call.resolve(result);
        } catch (error) {
          return () => call.reject(error);
        }
      });
      const changes = transaction.changes();
      const runMs = Math.ceil(performance.now() - startedAt);
      const update = { by: this.#id, base, reads: [...transaction.reads], runMs, changes };
      return { group, transaction, answers, update: held.length === 0 ? update : { ...update, held } };
    });
  }

  #call({ change, step }: Call, transaction: Transaction): unknown {
    transaction.isUsed = false;
    const result = transaction.call(change);
    if (!transaction.isUsed && step === undefined) this.#warnOfNothing();
    return result;
  }

  /** Otherwise, an app that changes its own object after storing it would lose the changes silently. */
  #warnOfNothing(): void {
    if (this.#hasWarned) return;
    this.#hasWarned = true;
    // biome-ignore lint/suspicious/noConsole: otherwise the change would be lost silently.
    console.warn(
      'a function passed to update used no shared object and added no job, so nothing is stored; shared objects hold ' +
        'copies of what you store, so look the entry up in update',
    );
  }

  /** Throws precondition-failed if the attempt is outdated. */
  async #propose(attempt: Attempt, timeoutMs: Millis): Promise<Accepted> {
    const { group, transaction, update } = attempt;
    const submit = (whole: Update) => {
      return group.proposals.submit(commandFor(whole), { timeoutMs, isSystem: true, process: group.process });
    };
    const { instanceId } = await (transaction.jobs.length === 0
      ? submit(update)
      : this.#parts.jobs.add(transaction.jobs, (jobs) => submit({ ...update, jobs })));
    return { ...attempt, instanceId };
  }

  /** Checks that an attempt without changes has read the latest state. */
  async #confirm(attempt: Attempt, timeoutMs: Millis): Promise<Accepted | 'outdated'> {
    const { group, update } = attempt;
    await group.machines.query(SHARED, null, { timeoutMs });
    const { updates } = sharedIn(this.#parts.copy.useLoaded());
    return updates.isOutdated(update.base, new Set(update.reads)) ? 'outdated' : { ...attempt, instanceId: null };
  }

  /** Resolves when it is this server's turn, or the server whose turn it is does not use it. */
  async #untilReserved(): Promise<void> {
    const { copy } = this.#parts;
    let turn: { readonly place: number; readonly endsAt: Millis } | null = null;
    for (;;) {
      const ahead = sharedIn(copy.use()).updates.ahead(this.#id);
      if (ahead === null) return;
      const now = performance.now();
      if (turn === null || turn.place !== ahead.place) turn = { place: ahead.place, endsAt: now + ahead.lastsMs };
      if (now >= turn.endsAt) return;
      await copy.nextChange(turn.endsAt - now);
    }
  }
}

function storesSomething({ update: { changes, held = [] }, transaction: { jobs } }: Attempt): boolean {
  return changes.length > 0 || jobs.length > 0 || held.some(([, , , step]) => step !== undefined);
}

/** The function of a step returns JSON text. */
function withStep([queue, id, token]: HeldJob, step: string | undefined, result: unknown): HeldJob {
  return step === undefined ? [queue, id, token] : [queue, id, token, step, String(result)];
}

/** Doesn't throw, because the callers must learn that their update has taken effect. */
function moveReferences({ group, transaction, instanceId }: Accepted): void {
  try {
    transaction.moveReferences((paths) => instanceId !== null && sharedIn(group).updates.isOutdated(instanceId, paths));
  } catch (error) {
    // If the group has halted or left this node, the references throw the same error when the app reads them.
    if (!(error instanceof PaxmeshError)) report('references to shared objects did not follow an update', error);
  }
}
