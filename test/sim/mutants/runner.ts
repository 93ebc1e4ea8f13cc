// Runs the mutants of a simulator, one per core. No seed is stored, because any change of timing gives a seed another run.
// A failure only counts if the same seed or test passes without the mutant.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { availableParallelism } from 'node:os';
import { join, relative } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { fail, print } from '../../../scripts/program.js';
import type { Mutant, ScriptedMutant, SearchedMutant } from './mutant.js';
import { compiled, PROGRAM, withMutant } from './plant.js';

/** A mistake can make a seed or a test run forever. */
const SILENCE_MS = 180_000;
const MESSAGE_CHARS_MAX = 120;
const ERROR_CHARS_MAX = 2000;

interface Simulator {
  /** The npm script that runs these mutants. */
  readonly script: string;
  readonly mutants: readonly Mutant[];
  /** The URL of a program that calls `reportSeeds`. */
  readonly seedsProgram: string;
  /** Far more seeds than any of the mutants needs. */
  readonly seedsMax: number;
}

interface Verdict {
  readonly type: 'caught' | 'SURVIVED' | 'UNDECIDED';
  readonly detail: string;
}

export async function runMutants(simulator: Simulator): Promise<void> {
  const mutants = select(simulator, process.argv.slice(2));
  const counts = { caught: 0, SURVIVED: 0, UNDECIDED: 0 };
  // The unchanged program is a copy, too, so that copying can't be what makes a test fail.
  await withMutant({ changes: {} }, async (unchanged) => {
    const judge = new Judge(simulator, unchanged);
    const waiting = mutants.values();
    const work = async (): Promise<void> => {
      for (const mutant of waiting) {
        const startedAt = performance.now();
        const { type, detail } = await judge.verdictOn(mutant);
        counts[type]++;
        print(`${type.padEnd(9)} ${secondsSince(startedAt).padStart(5)}  ${mutant.name}: ${detail}`);
      }
    };
    await Promise.all(Array.from({ length: availableParallelism() }, work));
  });
  const others = `${counts.SURVIVED} survived, ${counts.UNDECIDED} undecided`;
  print(`${counts.caught} of ${mutants.length} mutants caught, ${others}, in ${secondsSince(0)}`);
  process.exitCode = counts.caught === mutants.length ? 0 : 1;
}

function select({ script, mutants, seedsMax }: Simulator, words: readonly string[]): readonly Mutant[] {
  if (words.includes('--help')) {
    print(`usage: npm run ${script} -- [WORD…]

Plants each known mistake in a copy of the program. Then it runs up to ${seedsMax} seeds, from 1 on, until the expected rule is
broken, or it runs the test that the mutant names. Words select the mutants whose name, profile, workload or test file
contains one of them.`);
    process.exit(0);
  }
  const matches = (mutant: Mutant, word: string): boolean =>
    mutant.name.includes(word) || ('file' in mutant ? mutant.file : mutant.scenario).includes(word);
  const unknown = words.find((word) => !mutants.some((mutant) => matches(mutant, word)));
  if (unknown !== undefined) fail(`no mutant matches ${unknown}; see --help`);
  return mutants.filter((mutant) => words.length === 0 || words.some((word) => matches(mutant, word)));
}

class Judge {
  readonly #simulator: Simulator;
  readonly #unchanged: string;
  /** The failures of seeds without a mutant, by scenario and seed. Many seeds catch several mutants. */
  readonly #controls = new Map<string, Promise<string | null>>();
  /** The same for tests: whether each passes without a mutant. */
  readonly #controlTests = new Map<string, Promise<boolean>>();

  constructor(simulator: Simulator, unchanged: string) {
    this.#simulator = simulator;
    this.#unchanged = unchanged;
  }

  async verdictOn(mutant: Mutant): Promise<Verdict> {
    try {
      return await withMutant(mutant, (program) =>
        'file' in mutant ? this.#runTest(mutant, program) : this.#search(mutant, program),
      );
    } catch (error) {
      return { type: 'UNDECIDED', detail: error instanceof Error ? error.message : String(error) };
    }
  }

  async #runTest(mutant: ScriptedMutant, program: string): Promise<Verdict> {
    const test = `"${mutant.test}" in ${mutant.file}`;
    const control = this.#controlTests.get(test) ?? passes(mutant, this.#unchanged);
    this.#controlTests.set(test, control);
    if (!(await control)) throw new Error(`${test} fails without the mutant`);
    if (await passes(mutant, program)) return { type: 'SURVIVED', detail: `${test} passes` };
    return { type: 'caught', detail: `${test} fails` };
  }

  async #search({ scenario, rule }: SearchedMutant, program: string): Promise<Verdict> {
    const { seedsMax } = this.#simulator;
    let seed = 0;
    let other: string | undefined;
    let found: string | undefined;
    for await (const failure of this.#failures(program, scenario, 1, seedsMax)) {
      seed++;
      if (failure === null) continue;
      const report = `seed ${seed} of ${scenario} reports ${shortened(failure)}`;
      other ??= report;
      if (!failure.includes(rule)) continue;
      found = report;
      break;
    }
    if (found === undefined) {
      const detail = `none of ${seed} seeds of ${scenario} reports "${rule}"`;
      return { type: 'SURVIVED', detail: other === undefined ? detail : `${detail}, but ${other}` };
    }
    const control = await this.#control(scenario, seed);
    if (control !== null) throw new Error(`${found}, but it also fails without the mutant: ${shortened(control)}`);
    return { type: 'caught', detail: found };
  }

  #control(scenario: string, seed: number): Promise<string | null> {
    const run = async (): Promise<string | null> => {
      for await (const failure of this.#failures(this.#unchanged, scenario, seed, seed)) return failure;
      throw new Error(`seed ${seed} of ${scenario} reported no result`);
    };
    const key = `${scenario} ${seed}`;
    const control = this.#controls.get(key) ?? run();
    this.#controls.set(key, control);
    return control;
  }

  /** Yields the failure of each seed, or null if it passes. */
  async *#failures(program: string, scenario: string, first: number, last: number): AsyncGenerator<string | null> {
    const file = join(program, relative(PROGRAM, fileURLToPath(this.#simulator.seedsProgram)));
    for await (const line of linesOf([file, scenario, String(first), String(last)])) yield JSON.parse(line);
  }
}

async function passes({ file, test }: ScriptedMutant, program: string): Promise<boolean> {
  const pattern = `^${test.replace(/[.*+?^${}()|[\]\\]/g, '\\$&')}$`;
  const args = ['--test-reporter=tap', `--test-name-pattern=${pattern}`, join(program, compiled(file))];
  for await (const line of linesOf(args)) {
    const [, result, name] = /^(ok|not ok) \d+ - (.*)$/.exec(line) ?? [];
    if (name === test) return result === 'ok';
  }
  throw new Error(`${file} has no test "${test}"`);
}

/** Yields what Node.js prints with these arguments, and throws if it fails or hangs. Leaving the loop ends the process. */
async function* linesOf(args: readonly string[]): AsyncGenerator<string> {
  const child = spawn(process.execPath, ['--conditions=paxmesh-modules', ...args], {
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  const closed = once(child, 'close');
  let errors = '';
  child.stderr.setEncoding('utf8').on('data', (text: string) => {
    errors = (errors + text).slice(-ERROR_CHARS_MAX);
  });
  const timer = setTimeout(() => child.kill('SIGKILL'), SILENCE_MS);
  try {
    for await (const line of createInterface({ input: child.stdout })) {
      timer.refresh();
      yield line;
    }
    const [status, signal] = await closed;
    if (child.killed) throw new Error(`the run hung for ${SILENCE_MS / 1000} s`);
    if (status !== 0) throw new Error(`the run ended with ${signal ?? `status ${status}`}\n${errors}`);
  } finally {
    clearTimeout(timer);
    child.kill('SIGKILL');
    child.stdout.resume();
    await closed;
  }
}

function shortened(failure: string): string {
  return failure.replace(/\n.*/s, '').slice(0, MESSAGE_CHARS_MAX);
}

function secondsSince(startedAt: number): string {
  return `${Math.round((performance.now() - startedAt) / 1000)} s`;
}
