// npm run sim
import { commit, fail, parseCount, parseOptions, print } from '../../scripts/program.js';
import { isProfile, PROFILES, type Profile, profileOf } from './profiles.js';
import { runSeed } from './run-seed.js';
import { INVARIANTS } from './violation.js';

const USAGE = `usage: npm run sim -- [--seed N] [--count N] [--profile NAME] [--keep-going] [--verbose]

Runs clusters of production nodes on simulated time, network and disks, and checks the invariants after every event. A seed
determines its run. The first seed that fails is run again with a transcript, which is printed.

  --seed N        first seed (default 1)
  --count N       number of seeds (default 1)
  --profile NAME  kind of run for all seeds; by default the seed selects it. One of:
${namesOf(PROFILES)}
  --lines N       length of the transcript (default 400)
  --keep-going    prints one line for each failing seed, without transcript, and continues
  --verbose       prints one line for each seed, with the checksum of its run`;

/** Five names a line, indented like the text above. */
function namesOf(profiles: readonly string[]): string {
  const rows = Array.from({ length: Math.ceil(profiles.length / 5) }, (_, row) => profiles.slice(5 * row, 5 * row + 5));
  return rows.map((row) => `${' '.repeat(18)}${row.join(', ')}`).join('\n');
}

const PROGRESS_SEEDS = 10_000;

const values = parseOptions(USAGE, {
  seed: { type: 'string', default: '1' },
  count: { type: 'string', default: '1' },
  profile: { type: 'string' },
  lines: { type: 'string', default: '400' },
  'keep-going': { type: 'boolean', default: false },
  verbose: { type: 'boolean', default: false },
});
const { profile: forced } = values;
if (forced !== undefined && !isProfile(forced)) fail(`there is no profile ${forced}; see --help`);
const first = parseCount('seed', values.seed);
const count = parseCount('count', values.count);
const lines = parseCount('lines', values.lines);

type Report = Awaited<ReturnType<typeof runSeed>>;
type Counts = Record<string, number>;

// Errors are frequent and their stack traces expensive. A failing seed is run again with stack traces.
const { stackTraceLimit } = Error;
Error.stackTraceLimit = 0;
const started = performance.now();
const totals = { events: 0, instances: 0, installs: 0, virtualMs: 0 };
const sums = {
  calls: {} as Counts,
  requests: {} as Counts,
  reads: {} as Counts,
  changes: {} as Counts,
  streams: {} as Counts,
  machines: {} as Counts,
};
let seeds = 0;
let failed = 0;
for (let seed = first; seed < first + count; seed++) {
  const profile = forced ?? profileOf(seed);
  const report = await runSeed({ seed, profile });
  seeds++;
  add(report);
  if (values.verbose) print(summaryOf(seed, profile, report));
  if (report.failure !== null) {
    failed++;
    await explain(seed, profile, report.failure);
    if (!values['keep-going']) break;
  }
  if (values['keep-going'] && seeds % PROGRESS_SEEDS === 0) print(`${seeds} seeds, ${failed} failed`);
}
printTotals();
process.exitCode = failed === 0 ? 0 : 1;

async function explain(seed: number, profile: Profile, failure: NonNullable<Report['failure']>): Promise<void> {
  Error.stackTraceLimit = stackTraceLimit;
  const again = await runSeed({ seed, profile, lines: values['keep-going'] ? 0 : lines });
  Error.stackTraceLimit = 0;
  for (const line of again.lines) print(line);
  const { invariant, detail } = again.failure ?? failure;
  const rule = invariant in INVARIANTS ? ` (${INVARIANTS[invariant as keyof typeof INVARIANTS]})` : '';
  print(`seed ${seed} of profile ${profile} violates ${invariant}${rule}`);
  print(`  ${detail}`);
  print(`  replay it at commit ${commit()} with: npm run sim -- --seed ${seed} --profile ${profile}`);
}

function add({
  steps,
  chosen,
  installs,
  virtualMs,
  calls,
  orders,
  reads,
  changes,
  streams,
  machines = {},
}: Report): void {
  totals.events += steps;
  totals.instances += chosen;
  totals.installs += installs;
  totals.virtualMs += virtualMs;
  for (const [sum, counts] of [
    [sums.calls, calls],
    [sums.requests, orders],
    [sums.reads, reads],
    [sums.changes, changes],
    [sums.streams, streams],
    [sums.machines, machines],
  ] as const) {
    for (const [name, number] of Object.entries(counts)) sum[name] = (sum[name] ?? 0) + number;
  }
}

function summaryOf(seed: number, profile: Profile, { steps, virtualMs, chosen, calls, sum }: Report): string {
  return `${seed} ${profile}: ${steps} events, ${virtualMs.toFixed(0)} ms, ${chosen} chosen; ${inWords({ ...calls })}; ${sum.toString(16)}`;
}

function printTotals(): void {
  const seconds = (performance.now() - started) / 1000;
  const { user, system } = process.cpuUsage();
  const rate = Math.round((seeds / ((user + system) / 1e6)) * 60);
  const hours = (totals.virtualMs / 3_600_000).toFixed(1);
  print(`${seeds} seeds, ${failed} failed, in ${seconds.toFixed(0)} s (${rate} per minute of CPU time)`);
  print(
    `  ${hours} simulated hours, ${totals.events} events, ${totals.instances} instances, ${totals.installs} installed checkpoints`,
  );
  print(`  calls: ${inWords(sums.calls)}`);
  print(`  reads: ${inWords(sums.reads)}`);
  print(`  administrative requests: ${inWords(sums.requests)}`);
  print(`  membership changes: ${inWords(sums.changes)}`);
  print(`  streams: ${inWords(sums.streams)}`);
  print(`  machines: ${inWords(sums.machines)}`);
}

function inWords(counts: Counts): string {
  return Object.entries(counts)
    .map(([name, number]) => `${number} ${name}`)
    .join(', ');
}
