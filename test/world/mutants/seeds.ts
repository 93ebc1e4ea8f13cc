// The process that runs seeds of the world for test/sim/mutants/runner.ts.
import { reportSeeds } from '../../sim/mutants/report-seeds.js';
import { runSeed } from '../run-seed.js';

await reportSeeds(async (seed, scenario) => {
  // Operations only follow if the scenario names them after the workload, as in `operations recover,replace`.
  const [workload, only] = scenario.split(' ');
  const { failure } = await runSeed(seed, workload, only === undefined ? { operations: 0 } : { only: only.split(',') });
  return failure?.message ?? null;
});
