// Takes the place of node:test in files whose tests run in the world.
import * as node from 'node:test';
import { Simulation } from './index.js';

type Work = () => unknown;

/** The tests of a file share one world: `const { after, test } = inWorld();` */
export function inWorld(seed = 1): Record<'before' | 'after', (work: Work) => void> & {
  test(name: string, work: Work): void;
  readonly simulation: Simulation;
} {
  const simulation = new Simulation(seed);
  const inside = (work: Work) => async (): Promise<void> => {
    await simulation.run(async () => work());
  };
  return {
    simulation,
    before: (work) => node.before(inside(work)),
    after: (work) => node.after(inside(work)),
    test: (name, work) => void node.test(name, inside(work)),
  };
}
