// npm run mutants
import { MUTANTS } from './index.js';
import { runMutants } from './runner.js';

await runMutants({
  script: 'mutants',
  mutants: MUTANTS,
  seedsProgram: import.meta.resolve('./seeds.js'),
  seedsMax: 1000,
});
