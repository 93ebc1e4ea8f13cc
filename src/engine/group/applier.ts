// Applies chosen entries to the state machines, in order. Usually an entry is applied in the turn in which it's chosen. If the
// turn's budget is used up or applying is paused, the entry stays in the log, and a loop catches up from there.
//
// A machine can halt the group on this node. The log then keeps growing, and the same command is retried with backoff, because
// skipping it would make this node's state differ from the others'.
//
// An entry that this build can't read, because its protocol is too new or it can't be decoded, halts the group until the process
// ends. The node then stops voting, too, because that entry may have changed the members. It shows no state, and neither trims
// its log nor takes checkpoints (GroupHealth.isCorrupt), so the build that wrote the entry can continue from the same store.
// The group halts in the same way if a replay differs from this node's earlier run (guards/replay-check.ts).
import { MalformedBytes } from '../../base/bytes.js';
import { messageOf } from '../../base/message-of.js';
import { CHECKSUM_START } from '../../core/checksum.js';
import type { Entry } from '../../core/effects.js';
import type { InstanceId, Millis } from '../../core/ids.js';
import { InvariantBroken } from '../../core/invariant.js';
import { batchTimeMs, checkChosen, protocolOf } from '../../state/format/batch.js';
import { mustKnow, ProtocolTooNew } from '../../state/format/protocol.js';
import { OldRuleMissing } from '../../state/state-machine.js';
import { cannotDecode } from '../errors.js';
import { APPLY_AGAIN_MS, APPLY_AGAIN_MS_MAX } from '../limits.js';
import type { Timer } from '../ports.js';
import type { GroupComponents } from './group-components.js';
import { RecordLost } from './storage/log-cache.js';

/** What this component uses. */
type Uses = Pick<
  GroupComponents,
  | 'applyFailed'
  | 'budget'
  | 'cannotRead'
  | 'clock'
  | 'entryApplied'
  | 'fatal'
  | 'logCache'
  | 'replicated'
  | 'time'
  | 'trace'
> & { readonly replayCheck: ReplayCheck };

/** See guards/replay-check.ts. */
interface ReplayCheck {
  compare(entry: Entry): string | null;
  applied(entry: Entry, isLate: boolean): void;
}

const READ_ENTRIES = 1000;
const READ_BYTES = 4 * 1024 * 1024;

export class Applier {
  readonly #group: Uses;
  #halted: string | null = null;
  #isHaltFinal = false;
  #busy = false;
  /** Resolves when `#busy` becomes false. */
  #resumed: Promise<void> = Promise.resolve();
  #checksum = CHECKSUM_START;
  #retryMs: Millis = APPLY_AGAIN_MS;
  #retry: Timer | null = null;
  #closed = false;
  /** True while the state is wrong. A checkpoint will replace it, so nothing is applied to it. */
  isStopped = false;
  /** True while the group is halted because a command needs a machine version that was removed. A later checkpoint skips it. */
  lacksOldRule = false;

  constructor(group: Uses) {
    this.#group = group;
  }

  get applied(): InstanceId {
    return this.#group.replicated.applied;
  }

  /** Why the group is halted on this node, or null. */
  get halted(): string | null {
    return this.#halted;
  }

  /** True once the log has an entry that this build can't read, or its replay has differed. */
  get isHaltFinal(): boolean {
    return this.#isHaltFinal;
  }

  /** True while applying is paused, or while entries are read from the log. */
  get isBusy(): boolean {
    return this.#busy;
  }

  /** Checksum of the log up to the last applied instance. */
  get checksum(): number {
    return this.#checksum;
  }

  /**
   * Returns whether this node can follow the log past a chosen entry, and halts the group if it can't. The rest of the entry is
   * only decoded when it's applied.
   */
  admit({ instance, value: { bytes } }: Entry): boolean {
    if (this.#isHaltFinal) return false;
    try {
      mustKnow(protocolOf(bytes), this.#group.replicated.protocols.newest);
      checkChosen(bytes);
      return true;
    } catch (error) {
      if (!(error instanceof MalformedBytes || error instanceof ProtocolTooNew)) throw error;
      this.#haltFinally(instance, whyUnreadable(error));
      return false;
    }
  }

  /** Adds an admitted entry to the log and applies it. Ignores known entries. */
  learn(entry: Entry): void {
    if (!this.#group.logCache.push(entry)) return;
    this.#group.time.chosen(entry.value, batchTimeMs(entry.value.bytes));
    this.offer(entry);
  }

  /**
   * Applies the next chosen entry immediately. If the applier is halted or busy, or this turn has done enough, the
   * entry is read from the log later.
   */
  offer(entry: Entry): void {
    if (this.#halted !== null || this.#busy || this.isStopped || entry.instance <= this.applied) return;
    if (this.#group.budget.isOver) {
      void this.catchUp();
      return;
    }
    try {
      this.#apply(entry);
    } catch (error) {
      this.#halt(error);
    }
  }

  /** Applies the entries in the log after the last applied instance. */
  catchUp(): Promise<void> {
    return this.whilePaused(async () => {});
  }

  /** Runs `work` while no entries are applied, then catches up. */
  async whilePaused(work: () => Promise<void>): Promise<void> {
    while (this.#busy) await this.#resumed;
    this.#busy = true;
    let resumed = () => {};
    this.#resumed = new Promise((resolve) => {
      resumed = resolve;
    });
    try {
      await work();
    } finally {
      await this.#resume();
      resumed();
    }
  }

  /** Called when a checkpoint has replaced the state. `checksum` covers the log up to the checkpoint's instance. */
  installed(checksum: number): void {
    this.#checksum = checksum;
  }

  close(): void {
    this.#closed = true;
    this.#retry?.cancel();
  }

  get #mustStop(): boolean {
    return this.#closed || this.isStopped || this.#isHaltFinal;
  }

  #apply(entry: Entry): void {
    const { instance } = entry;
    const { replayCheck, replicated } = this.#group;
    const value = replicated.read(entry.value.bytes);
    const outcomes = replicated.apply(instance, value);
    this.#checksum = entry.checksum;
    const change = replayCheck.compare(entry);
    if (change !== null) {
      this.#haltFinally(instance, change);
      return;
    }
    replayCheck.applied(entry, this.#busy);
    this.#group.entryApplied(entry, value.commands, outcomes);
  }

  async #resume(): Promise<void> {
    this.#retry?.cancel();
    try {
      // Entries that were chosen while the applier was busy are only in the log.
      while (!this.#mustStop && this.applied < this.#group.logCache.lastChosen) await this.#applyFromLog();
    } catch (error) {
      this.#busy = false;
      this.#halt(error);
      return;
    }
    this.#busy = false;
    if (this.#halted === null || this.#isHaltFinal) return;
    this.#halted = null;
    this.lacksOldRule = false;
    this.#retryMs = APPLY_AGAIN_MS;
    this.#group.trace({ name: 'resumed', level: 'error', fields: { reason: null } });
  }

  async #applyFromLog(): Promise<void> {
    const { budget } = this.#group;
    const entries = await this.#group.logCache.read(this.applied + 1, READ_ENTRIES, READ_BYTES);
    if (entries.length === 0) throw new Error('the log no longer has it');
    for (const entry of entries) {
      if (budget.isOver) await budget.next();
      if (this.#mustStop) return;
      if (this.applied < entry.instance) this.#apply(entry);
    }
  }

  #halt(error: unknown): void {
    if (error instanceof InvariantBroken) {
      this.#group.fatal(error);
      return;
    }
    if (this.#isHaltFinal) return;
    if (error instanceof MalformedBytes) {
      this.#haltFinally(this.applied + 1, whyUnreadable(error));
      return;
    }
    this.lacksOldRule = error instanceof OldRuleMissing;
    this.#group.applyFailed(this.#setHalted(this.applied + 1, messageOf(error)), error instanceof RecordLost);
    this.#retry = this.#group.clock.after(this.#retryMs, () => void this.#tryAgain());
    this.#retryMs = Math.min(this.#retryMs * 2, APPLY_AGAIN_MS_MAX);
  }

  #haltFinally(instance: InstanceId, reason: string): void {
    this.#isHaltFinal = true;
    this.#retry?.cancel();
    this.#group.cannotRead(this.#setHalted(instance, reason));
  }

  #setHalted(instance: InstanceId, reason: string): string {
    const halted = `the group is halted on this node at instance ${instance}: ${reason}`;
    if (halted !== this.#halted) this.#group.trace({ name: 'halted', level: 'error', fields: { reason: halted } });
    this.#halted = halted;
    return halted;
  }

  async #tryAgain(): Promise<void> {
    if (this.#closed || this.#busy) return;
    await this.catchUp();
  }
}

function whyUnreadable(error: MalformedBytes | ProtocolTooNew): string {
  return error instanceof MalformedBytes ? cannotDecode('the entry', error) : error.message;
}
