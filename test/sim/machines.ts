import type { AnyMachine } from '../../packages/client/src/define-machine.js';
import type { MachineHooks } from '../../src/features/machines/index.js';
import { machinesOf } from '../../src/node/machines.js';
import type { MachinesOf } from '../../src/state/all-machines.js';

/** Returns what a simulated node needs to run both kinds of machines. The real time limit is off, because it would make runs differ. */
export function simulatedMachines(
  lowLevel: MachinesOf,
  definitions: readonly AnyMachine[],
  hooks: MachineHooks = {},
): MachinesOf {
  const { defined } = machinesOf([], definitions, { interrupter: runToEnd, ...hooks });
  return Object.assign((group: string) => lowLevel(group), { defined });
}

function runToEnd(run: () => void): boolean {
  run();
  return true;
}
