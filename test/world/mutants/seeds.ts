// The process that runs seeds of the world for test/sim/mutants/runner.ts.
import { reportSeeds } from '../../sim/mutants/report-seeds.js';
import { runSeed } from '../run-seed.js';

await reportSeeds(async (seed, workload) => {
  const { failure } = await runSeed(seed, workload);
  return failure?.message ?? null;
});
