// Selects the due timers of a machine from `defineMachine` that this node proposes. due-work.ts decides when.
import type { NodeId } from '../../../core/ids.js';
import type { AppMachine } from '../../../state/app-machines.js';
import type { Command } from '../../../state/format/command.js';
import { typeOf } from '../../../state/metadata/machine-failures.js';
import type { Draft, Moment, Timer, Timers } from '../../../state/state-machine.js';
import { VALUE_BYTES_MAX } from '../../limits.js';
import type { GroupComponents } from '../group-components.js';
import type { AppCode } from '../peers/app-code.js';
import type { ProposalIds } from './proposal-ids.js';
import type { Lane } from './value-packer.js';

/** What this component uses. */
interface Uses extends Pick<GroupComponents, 'admission' | 'replicated' | 'self'> {
  readonly code: AppCode;
  readonly ids: ProposalIds;
}

/** The maximum number of commands in a lane. */
const LANE_COMMANDS_MAX = 1000;

export class TimerLanes {
  readonly #group: Uses;

  constructor(group: Uses) {
    this.#group = group;
  }

  /** Whether the voters have different code, so that each timer is fired by the first one that has its function. */
  isDivided(machine: string): boolean {
    return !this.#group.code.isUniform && this.#group.replicated.isInRows(machine);
  }

  /** Returns the lane, which is empty if the due timers are another node's or wait for disk space, or null if none is due. */
  laneOf(machine: string, timers: Timers, moment: Moment): Lane | null {
    const { admission, ids, replicated } = this.#group;
    if (timers.due(moment, 1).length === 0) return null;
    const app = replicated.appMachine(machine) as AppMachine;
    const isFull = !admission.admitsGrowth(VALUE_BYTES_MAX);
    const isOwn = this.isDivided(machine) ? this.#ownTimersOf(machine) : undefined;
    const mayRun = (timer: Timer): boolean => !(isFull && app.waitsForDisk(timer));
    const due = timers.due(moment, LANE_COMMANDS_MAX, (timer) => mayRun(timer) && isOwn?.(timer) !== false);
    const commands: Command[] = [];
    return {
      length: due.length,
      // The reserve of a full disk is limited to small values.
      recordedMax: isFull ? 1 : due.length,
      commandAt: (index) => {
        const timer = due[index] as Timer;
        if (!app.hasTimer(timer) || !mayRun(timer)) return null;
        commands[index] ??= ids.engineCommand(machine, draftOf(timer), timer.name);
        return commands[index];
      },
    };
  }

  #ownTimersOf(machine: string): (timer: Timer) => boolean {
    const { code, self } = this.#group;
    const byType = new Map<string | null, NodeId | undefined>();
    return (timer) => {
      const type = typeOf(draftOf(timer), Infinity);
      if (!byType.has(type)) byType.set(type, code.runners(machine, type)[0]);
      return byType.get(type) === self;
    };
  }
}

/** A timer is logged as the command that was set, so readers see it like any other. */
function draftOf({ json }: Timer): Draft {
  return { encoding: 'json', bytes: Buffer.from(json) };
}
