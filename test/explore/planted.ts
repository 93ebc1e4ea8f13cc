// Explores a copy of the core with a mistake in it.
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { MUTANTS } from '../sim/mutants/index.js';
import type { Planted } from '../sim/mutants/mutant.js';
import { withMutant } from '../sim/mutants/plant.js';
import type { Exploration, Setting } from './explorer.js';
import type { SlotsSetting } from './slots.js';

type Explorer = typeof import('./explorer.js');
type SlotsExplorer = typeof import('./slots.js');

/** In the simulator, a node that stops may start again, and bring the majority back. */
export const DEPARTURES: readonly Planted[] = [
  {
    name: 'a node stops although a standby could take its place',
    changes: { 'standbys-come-first': [' || canGetVote(member)', ''] },
  },
  {
    name: 'a node stops while another one hands over its slot',
    changes: { 'standbys-come-first': ['member.successor !== undefined || ', ''] },
  },
];

/** `mistake` is the name of one of these, or of the simulator's mutants. */
export async function exploreWith(mistake: string, setting: Setting | SlotsSetting): Promise<Exploration> {
  const mutant = [...DEPARTURES, ...MUTANTS].find(({ name }) => name === mistake);
  if (mutant === undefined) throw new Error(`there is no mutant "${mistake}"`);
  return withMutant(mutant, async (root) => {
    const load = (file: string) => import(pathToFileURL(join(root, 'test', 'explore', file)).href);
    if ('values' in setting) return ((await load('explorer.js')) as Explorer).explore(setting);
    return ((await load('slots.js')) as SlotsExplorer).exploreSlots(setting);
  });
}
