// Runs chaos tests with `npm run chaos`.
import { inspect } from 'node:util';
import { fail, parseCount, parseOptions, print } from '../../scripts/program.js';
import { missingGo } from './history.js';
import { Machines, namespaceFault } from './machines.js';
import { drawRounds, type Fault, type FaultKind, faultKinds } from './plan.js';
import { STORE_KINDS } from './stores.js';
import { IDS, Trial } from './trial.js';
import { volumeFault } from './volume.js';

const USAGE = `usage: npm run chaos -- [--store embedded|redis] [--namespaces] [--seed N] [--minutes N] [--think-ms N]
                       [--without-porcupine | --plant-mistake]

Runs three servers of an app on this machine, with a node in each. They use a state machine, jobs, locks, keys and streams, and
clients write through all of them, while faults strike: kills, pauses, partitions, full disks and power cuts. After each round
all nodes must have the same log, with everything in it that was acknowledged, exactly once, and Porcupine must find an order
of all calls that explains their answers. The first violation ends the run with status 1, and the directories are kept.

  --store      where the nodes keep their logs (default embedded). With redis, each has a server of its own, which is killed,
               paused, disconnected and filled, too
  --namespaces gives each server its own network namespace, as if it were another machine, and also delays, reorders and drops
               the packets between them. Needs Linux, root and iproute2
  --seed N     selects the faults of the first cluster; the next cluster takes the next seed (default 1)
  --minutes N  begins no new round after this time, but runs at least one (default 10)
  --think-ms N makes each client wait this long between its calls, for a machine that has other work
  --without-porcupine
               doesn't check the order of calls, so that Go isn't needed
  --plant-mistake
               reads old values, so that the run must end with a violation

Full disks and power cuts need Linux and root, for file systems of their own.`;

/** Number of rounds before a new cluster starts, because each round compares the whole history. */
const ROUNDS_PER_CLUSTER = 6;

const values = parseOptions(USAGE, {
  store: { type: 'string', default: 'embedded' },
  namespaces: { type: 'boolean', default: false },
  'think-ms': { type: 'string' },
  seed: { type: 'string', default: '1' },
  minutes: { type: 'string', default: '10' },
  'without-porcupine': { type: 'boolean', default: false },
  'plant-mistake': { type: 'boolean', default: false },
});
const firstSeed = parseCount('seed', values.seed);
const store =
  STORE_KINDS.find((kind) => kind === values.store) ?? fail(`--store must be embedded or redis, not ${values.store}`);
const minutes = Number(values.minutes);
if (!(minutes > 0)) fail(`--minutes must be a number above 0, not ${values.minutes}`);
const thinkMs = values['think-ms'] === undefined ? undefined : parseCount('think-ms', values['think-ms']);
const hasNamespaces = values.namespaces;
if (hasNamespaces && store === 'redis') fail('--namespaces only works with --store embedded');
const noNamespaces = hasNamespaces ? await namespaceFault() : null;
if (noNamespaces !== null) fail(`--namespaces needs Linux, root and iproute2: ${noNamespaces}`);

const lacks = values['without-porcupine'] ? null : missingGo();
if (lacks !== null) fail(lacks);

const until = performance.now() + minutes * 60_000;
const missing = volumeFault();
const kinds = faultKinds(store === 'redis', missing === null, hasNamespaces);
if (missing !== null) print(`without full disks and power cuts, because no file system can be mounted: ${missing}`);

const counts = new Map<FaultKind, number>(kinds.map((kind) => [kind, 0]));
const totals = { rounds: 0, calls: 0, acknowledged: 0, refused: 0, storeUnavailable: 0, unknown: 0, violations: 0 };
const packets = { delivered: 0, dropped: 0 };
let longest = { gapMs: 0, where: '' };

for (let seed = firstSeed; isTimeLeft() && totals.violations === 0; seed++) await runCluster(seed);

const faults = [...counts].map(([kind, count]) => `${kind} ${count}`).join(', ');
print(
  `${totals.rounds} rounds; faults: ${faults}; ${totals.acknowledged} acknowledged, ${totals.refused} refused ` +
    `(${totals.storeUnavailable} with store-unavailable), ${totals.unknown} unknown; ${totals.calls} calls of the app; ` +
    (hasNamespaces ? `${packets.delivered} packets delivered, ${packets.dropped} dropped; ` : '') +
    `${totals.violations} violations; ` +
    `longest time without a commit: ${seconds(longest.gapMs)}${longest.where}`,
);
process.exit(totals.violations === 0 ? 0 : 1);

function isTimeLeft(): boolean {
  return totals.rounds === 0 || performance.now() < until;
}

async function runCluster(seed: number): Promise<void> {
  const hasGo = !values['without-porcupine'];
  const trial = await Trial.start({
    store,
    hasVolumes: missing === null,
    hasNamespaces,
    thinkMs,
    hasGo,
    isStale: values['plant-mistake'],
  });
  const rounds = drawRounds(seed, IDS, kinds);
  let round = 1;
  try {
    for (; round <= ROUNDS_PER_CLUSTER && isTimeLeft(); round++) {
      const faults = rounds.next().value;
      const where = `seed ${seed}, round ${round}: ${faults.map(textOf).join('')}healed`;
      print(where);
      for (const { kind } of faults) counts.set(kind, (counts.get(kind) ?? 0) + 1);
      const gapMs = await trial.round(faults);
      if (gapMs > longest.gapMs) longest = { gapMs, where: ` (${where})` };
      totals.rounds++;
    }
  } catch (error) {
    totals.violations++;
    print(`\nVIOLATION with seed ${seed} in round ${round}: ${inspect(error)}`);
    print(
      `\nevidence: ${trial.directory} and ${trial.cluster.directory}\nagain: npm run chaos -- ${hasNamespaces ? '--namespaces' : `--store ${store}`} --seed ${seed}\n`,
    );
  }
  const { acknowledged, refused, storeUnavailable, unknown } = trial.figures;
  totals.calls += trial.operations;
  totals.acknowledged += acknowledged;
  totals.refused += refused;
  totals.storeUnavailable += storeUnavailable;
  totals.unknown += unknown;
  await trial.close(totals.violations > 0);
  const { network } = trial.cluster;
  if (network instanceof Machines) {
    packets.delivered += network.packets.delivered;
    packets.dropped += network.packets.dropped;
  }
}

function textOf({ kind, nodes, holdMs }: Fault): string {
  return `${kind} of ${nodes.join(' and ')}, ${seconds(holdMs)} later `;
}

function seconds(ms: number): string {
  return `${(ms / 1000).toFixed(1)} s`;
}
