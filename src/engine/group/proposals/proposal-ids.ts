import { type Command, INTERNAL, type ProposalId } from '../../../state/format/command.js';
import type { Draft } from '../../../state/state-machine.js';

/** Numbers the commands and values of this process. Other nodes recognize copies by these ids, so none is ever used twice. */
export class ProposalIds {
  readonly #origin: string;
  readonly #engineOrigin: string;
  #commands = 0;
  /** Counted separately, because a burst of timers would push a caller's command out of the window of ExecutedCommands. */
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

  /** Must be called if this process had the group before, because new commands and values would look like copies of earlier ones. */
  continueFrom(unusedNumber: number): void {
    this.#commands = unusedNumber;
    this.#engineCommands = unusedNumber;
    this.#values = unusedNumber;
  }
}
