import { writeSync } from 'node:fs';

/** Runs the seeds that runner.ts asks for in the command line, and prints a line of JSON for each: its failure, or null. */
export async function reportSeeds(run: (seed: number, scenario: string) => Promise<string | null>): Promise<void> {
  const [scenario = '', first, last] = process.argv.slice(2);
  for (let seed = Number(first); seed <= Number(last); seed++) {
    // A simulation might never return to the event loop, where an asynchronous write would finish.
    writeSync(1, `${JSON.stringify(await run(seed, scenario))}\n`);
  }
  process.exit(0);
}
