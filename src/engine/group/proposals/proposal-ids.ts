import { type Command, INTERNAL, type ProposalId } from '../../../state/format/command.js';
import type { Draft } from '../../../state/state-machine.js';

/** Numbers the commands and values of this process. Other nodes recognize copies by these ids, so none is ever used twice. */
export class ProposalIds {
  readonly #origin: string;
  readonly #engineOrigin: string;
  #commands = 0;
  /**
   * The engine's commands have their own origin and counter. ExecutedCommands only tracks a window of recent sequence numbers for
   * each origin, and treats older ones as executed, so a burst of timers could make a caller's waiting command look like a copy.
   */
  #engineCommands = 0;
  #values = 0;

  constructor(origin: string) {
    this.#origin = origin;
    this.#engineOrigin = `${origin}${INTERNAL}`;
  }

  nextCommand(): ProposalId {
    return { origin: this.#origin, sequence: this.#commands++ };
  }

  nextValue(): string {
    return `${this.#origin}/${this.#values++}`;
  }

  /** Returns a command of the engine itself. */
  engineCommand(machine: string, { encoding, bytes }: Draft, timer?: string): Command {
    const id = { origin: this.#engineOrigin, sequence: this.#engineCommands++ };
    return { id, machine, encoding, bytes, key: null, ifMaster: null, timer };
  }

  /** Higher than the numbers of all commands and values so far. */
  get unusedNumber(): number {
    return Math.max(this.#commands, this.#engineCommands, this.#values);
  }

  /**
   * Must be called if this process has hosted the group before. Its origin is the same, so ids that started at 0 again would look
   * like copies of earlier commands and values.
   */
  continueFrom(unusedNumber: number): void {
    this.#commands = unusedNumber;
    this.#engineCommands = unusedNumber;
    this.#values = unusedNumber;
  }
}
