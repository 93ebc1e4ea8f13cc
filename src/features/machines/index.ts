// The machines from `defineMachine`. A command runs once, on its proposer, and the log gets the rows that it has changed, its events
// and its timers. docs/internals/machines.md explains the design.
//
//   machines.ts          the built-in machine that has their tables, and the engine's commands for it
//   defined-machine.ts   one definition: commands.ts, timers.ts, effects.ts, and its queries and migrations
//   time-limit.ts        ends app code that hangs, and announcements.ts keeps code that crashes from spreading
//   rewrites.ts          replaces a whole state in several instances, which rewrite-steps.ts computes
//   indexes/             keeps Maps sorted for `defineIndex`
//   inspect/             lets an admin read and repair the rows, over HTTP
//   objects/             turns rows into the Maps and objects that the app gets, and back
//   rows/                the tables and their formats, which need no code of the app
import type { AnyMachine } from '../../../packages/client/src/define-machine.js';
import { APP_MACHINES } from '../../state/app-machines.js';
import type { Feature } from '../feature.js';
import routes from './inspect/routes.js';
import { MachineList, QueryTypes, Repaired, RowPage, TimerPage } from './inspect/schemas.js';
import type { MachineHooks } from './machine-host.js';
import { Machines } from './machines.js';
import { rulesOf } from './rules.js';

export { versionsOf } from './handlers.js';
export { problemOf } from './rules.js';
export type { MachineHooks };

/** Returns the feature with this app's code. The definitions must have passed `problemOf`. */
export function machinesWith(definitions: readonly AnyMachine[], hooks: MachineHooks = {}): Feature<Machines> {
  const rules = definitions.map(rulesOf);
  return {
    name: APP_MACHINES,
    create: (context) => new Machines(context, rules, hooks),
    routes,
    components: { MachineList, QueryTypes, Repaired, RowPage, TimerPage },
    documents: async () => (await import('./documents.js')).documents,
  };
}

export const machines = machinesWith([]);
