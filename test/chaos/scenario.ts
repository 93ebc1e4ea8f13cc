// What the scenarios of `npm run chaos` share: the time limit, the rounds, the counts, the cleanup and the verdict.
import { once } from 'node:events';
import { inspect } from 'node:util';
import { print } from '../../scripts/program.js';
import { argumentsOf, type Defaults, type Options } from './options.js';

/** The options that a scenario gets. One without a default can be undefined. */
type Given<Own> = { readonly [Name in keyof Own & keyof Options]: Options[Name] | Extract<Own[Name], undefined> };

interface Definition<Own extends Defaults, Values> {
  /** A line for the list of scenarios. */
  readonly summary: string;
  /** What it does, what must hold, and what it needs. */
  readonly description: string;
  readonly defaults: Own;
  /** Rejects at the first violation. */
  run(options: Values, run: Run): Promise<void>;
}

export type Scenario = Definition<Defaults, Defaults>;

export function scenario<Own extends Defaults>(definition: Definition<Own, Given<Own>>): Scenario {
  return definition as Definition<Own, never>;
}

/** A cluster or a store, which the run closes. */
interface Resource {
  /** What is left to look at after a violation. */
  readonly directories: readonly string[];
  close(keepsEvidence: boolean): unknown;
}

export class Run {
  readonly #name: string;
  readonly #scenario: Scenario;
  readonly #options: Defaults;
  readonly #resources: Resource[] = [];
  readonly #faults = new Map<string, number>();
  readonly #counts = new Map<string, number>();
  readonly #notes = new Map<string, string>();
  #startedAt = performance.now();
  /** The seed of the current cluster. */
  #seed: number;
  /** The round of the current cluster, or 0 outside its rounds. */
  #round = 0;
  #hasHadRound = false;

  constructor(name: string, scenario: Scenario, options: Defaults) {
    this.#name = name;
    this.#scenario = scenario;
    this.#options = options;
    this.#seed = options.seed;
  }

  /** Runs the scenario, prints the verdict, and returns whether it has passed. The process must exit afterwards. */
  async execute(): Promise<boolean> {
    const crash = once(process, 'uncaughtException').then(([error]) => Promise.reject(error));
    try {
      await Promise.race([this.#scenario.run(this.#options, this).then(() => this.#close(false)), crash]);
      this.#printVerdict('PASSED', []);
      return true;
    } catch (error) {
      await this.#fail(error);
      return false;
    }
  }

  get elapsedMs(): number {
    return performance.now() - this.#startedAt;
  }

  get isTimeUp(): boolean {
    return this.elapsedMs >= this.#options.minutes * 60_000;
  }

  /** Keeps a long setup from using up the minutes. */
  restartClock(): void {
    this.#startedAt = performance.now();
  }

  /** Calls `cluster` with consecutive seeds until the time is up, and closes its resources after each call. */
  async eachSeed(cluster: (seed: number) => Promise<void>): Promise<void> {
    for (; ; this.#seed++) {
      await cluster(this.#seed);
      await this.#close(false);
      if (this.isTimeUp) return;
    }
  }

  /** Yields the number of each round until the time is up. A run has at least one round. */
  *rounds(max = Number.POSITIVE_INFINITY): Generator<number, void> {
    for (let round = 1; round <= max && !(this.#hasHadRound && this.isTimeUp); round++) {
      [this.#round, this.#hasHadRound] = [round, true];
      yield round;
      this.count({ rounds: 1 });
    }
    this.#round = 0;
  }

  /** Resources are closed in reverse order, even after a violation. */
  use(resource: Resource): void {
    this.#resources.push(resource);
  }

  /** Makes the verdict list these kinds of faults even if they never strike. */
  expectFaults(kinds: readonly string[]): void {
    for (const kind of kinds) this.#faults.set(kind, this.#faults.get(kind) ?? 0);
  }

  /** Counts a fault, and prints it with its description. */
  fault(kind: string, description = kind): void {
    this.#faults.set(kind, (this.#faults.get(kind) ?? 0) + 1);
    print(`${this.position}: ${description}`);
  }

  /** Adds to the counts of the verdict. */
  count(counts: Readonly<Record<string, number>>): void {
    for (const [name, count] of Object.entries(counts)) this.#counts.set(name, (this.#counts.get(name) ?? 0) + count);
  }

  /** Sets a line of the verdict. */
  note(label: string, text: string): void {
    this.#notes.set(label, text);
  }

  get position(): string {
    const round = this.#round === 0 ? '' : `, round ${this.#round}`;
    return `minute ${(this.elapsedMs / 60_000).toFixed(1)}, seed ${this.#seed}${round}`;
  }

  async #fail(violation: unknown): Promise<void> {
    print(`\nVIOLATION in ${this.position}: ${inspect(violation, { depth: 4 })}`);
    // Clients and faults keep running, and fail too when their cluster is closed.
    const printLater = (error: unknown) => print(`after the violation: ${error}`);
    process.on('uncaughtException', printLater);
    process.env['KEEP_CLUSTERS'] = 'yes';
    const evidence = this.#resources.flatMap(({ directories }) => directories);
    const args = argumentsOf({ ...this.#options, seed: this.#seed }, this.#scenario.defaults);
    while (this.#resources.length > 0) await this.#close(true).catch(printLater);
    this.#printVerdict('FAILED', [
      ['evidence', evidence.join(' and ')],
      ['again', ['npm run chaos --', this.#name, ...args].join(' ')],
    ]);
  }

  async #close(keepsEvidence: boolean): Promise<void> {
    while (this.#resources.length > 0) await this.#resources.pop()?.close(keepsEvidence);
  }

  /** Only the first line isn't indented, which is how `npm run soak` finds the verdict. */
  #printVerdict(verdict: 'PASSED' | 'FAILED', more: readonly (readonly [label: string, text: string])[]): void {
    print(`\n${verdict}: ${this.#name}, after ${(this.elapsedMs / 60_000).toFixed(1)} minutes`);
    const faults = [...this.#faults].map(([kind, count]) => `${kind} ${count}`).join(', ');
    const counts = [...this.#counts].map(([name, count]) => `${name} ${count}`).join(', ');
    for (const [label, text] of [['faults', faults], ['counts', counts], ...this.#notes, ...more]) {
      if (text !== '') print(`  ${label}: ${text}`);
    }
  }
}
