import { DefinedMachine, isTimer } from '../node/defined-machine.js';
import { sumOfState } from '../state/snapshot/object-state.js';
import { type Applied, type Draft, type MachineContext, WrongReturn } from '../state/state-machine.js';

/** Fails a command that changes the state before it rejects. Only test nodes do that, because it walks the state for each command. */
export class CheckedMachine extends DefinedMachine {
  /** These commands had no caller, so `advance` throws their errors. */
  readonly timerErrors: Error[] = [];

  override apply(draft: Draft, context: MachineContext): Applied {
    this.switchTo(context.version);
    const before = sumOfState(this.state).sum;
    const applied = super.apply(draft, context);
    if (!('rejected' in applied) || sumOfState(this.state).sum === before) return applied;
    const problem = `apply changes the state before it rejects with "${applied.rejected}"; nothing is undone, so call reject before the first change`;
    if (isTimer(draft)) this.timerErrors.push(new Error(`machine ${this.name} failed on a timer: ${problem}`));
    throw new WrongReturn(problem);
  }
}
