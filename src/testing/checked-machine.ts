import { messageOf } from '../base/message-of.js';
import { DefinedMachine, type TimedDraft } from '../node/defined-machine.js';
import type { EventSink } from '../state/outbox.js';
import { sumOfState } from '../state/snapshot/object-state.js';
import { type Applied, Halt, type MachineContext, WrongReturn } from '../state/state-machine.js';

/** Fails a command that changes the state before it rejects. Only test nodes do that, because it walks the state for each command. */
export class CheckedMachine extends DefinedMachine {
  /** These commands had no caller, so `advance` throws their errors. */
  readonly timerErrors: Error[] = [];

  override apply(command: TimedDraft, context: MachineContext, outbox?: EventSink): Applied {
    this.switchTo(context.version);
    const before = sumOfState(this.state).sum;
    try {
      const applied = super.apply(command, context, outbox);
      if (!('rejected' in applied) || sumOfState(this.state).sum === before) return applied;
      throw new WrongReturn(
        `apply changes the state before it rejects with "${applied.rejected}"; nothing is undone, so call reject before the first change`,
      );
    } catch (cause) {
      if (command.timer !== undefined && !(cause instanceof Halt))
        this.timerErrors.push(
          new Error(`machine ${this.name} failed on timer ${command.timer}: ${messageOf(cause)}`, { cause }),
        );
      throw cause;
    }
  }
}
