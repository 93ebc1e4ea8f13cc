// The process that runs seeds of the simulator for runner.ts.
import type { Profile } from '../profiles.js';
import { runSeed } from '../run-seed.js';
import { reportSeeds } from './report-seeds.js';

// Errors are frequent, and their stack traces are expensive.
Error.stackTraceLimit = 0;
await reportSeeds(async (seed, profile) => {
  const { failure } = await runSeed({ seed, profile: profile as Profile });
  return failure?.invariant ?? null;
});
