// npm run mutants
import { parseCount, parseOptions, print } from '../../../scripts/program.js';
import { runSeed } from '../run-seed.js';
import { MUTANTS } from './index.js';
import type { Caught, Mutant } from './mutant.js';
import { hunt } from './plant.js';
import { RARE_MUTANTS } from './rare-mutants.js';

const USAGE = `usage: npm run mutants -- [--only TEXT] [--seeds N] [--search]

Tests the simulator: plants each known mistake in a copy of the program, and runs the simulator on it until the expected
violation is reported. The same seed must pass without the mistake.

  --only TEXT   plants only the mutants whose name contains the text
  --seeds N     tries N seeds when the recorded one does not report the violation any more (default 400)
  --search      ignores the recorded seeds, tries all profiles in turn, and includes mistakes that
                need thousands of seeds`;

const values = parseOptions(USAGE, {
  only: { type: 'string', default: '' },
  seeds: { type: 'string', default: '400' },
  search: { type: 'boolean', default: false },
});
const seeds = parseCount('seeds', values.seeds);

const problems: string[] = [];
/** Seeds that pass without a mutant. Many of them catch several. */
const passed = new Set<string>();
const mutants = [...MUTANTS, ...(values.search ? RARE_MUTANTS : [])].filter(({ name }) => name.includes(values.only));
for (const mutant of mutants) {
  const { invariant } = mutant.caught;
  const { caught, first } = await find(mutant);
  if (caught === null) {
    problems.push(`${mutant.name}: reported was ${first === null ? 'nothing' : at(first)}, not ${invariant}`);
  } else if (!passed.has(`${caught.profile} ${caught.seed}`)) {
    const { failure } = await runSeed(caught);
    if (failure === null) passed.add(`${caught.profile} ${caught.seed}`);
    else problems.push(`${mutant.name}: ${at(caught)} fails without the mutant, too`);
  }
  const moved = caught !== null && caught.seed !== mutant.caught.seed ? ` (recorded: ${mutant.caught.seed})` : '';
  print(
    `${caught === null ? 'MISSED' : 'caught'}  ${mutant.name}: ${caught === null ? invariant : at(caught)}${moved}`,
  );
}
for (const problem of problems) print(problem);
print(`${mutants.length - problems.length} of ${mutants.length} mutants were caught`);
process.exitCode = problems.length === 0 ? 0 : 1;

async function find(mutant: Mutant): ReturnType<typeof hunt> {
  if (values.search) return hunt(mutant, 1, seeds);
  const { seed, profile } = mutant.caught;
  const again = await hunt(mutant, seed, 1, profile);
  return again.caught === null ? hunt(mutant, 1, seeds, profile) : again;
}

function at({ invariant, profile, seed }: Caught): string {
  return `${invariant} at seed ${seed} of ${profile}`;
}
