import { fail, print } from '../../scripts/program.js';
import { clockFault } from './clocks.js';
import { missingGo } from './history.js';
import { Machines } from './machines.js';
import { drawRounds, faultKinds } from './plan.js';
import { type Run, scenario } from './scenario.js';
import { IDS, Trial } from './trial.js';
import { volumeFault } from './volume.js';

/** Number of rounds before a new cluster starts, because each round compares the whole history. */
const ROUNDS_PER_CLUSTER = 6;

export const app = scenario({
  summary:
    'kills, pauses and disconnects the servers of an app, fills their disks, cuts their power and sets their clocks',
  description: `Runs three servers of an app, with a node in each. They use a state machine, consumers, locks, keys and streams, and clients
write through all of them, while faults strike: kills, pauses, partitions, full disks, power cuts, and wall clocks that jump by a
year. Redis servers are killed, paused, disconnected and filled, too, and in namespaces, packets are delayed, reordered and dropped.
After each round, all nodes must have the same log, with everything in it that was acknowledged, exactly once, and Porcupine must
find an order of all calls that explains their answers. Needs faketime. Full disks and power cuts need Linux and root.`,
  defaults: {
    seed: 1,
    minutes: 10,
    thinkMs: undefined,
    store: 'embedded',
    namespaces: false,
    withoutPorcupine: false,
    plantMistake: false,
  },
  async run({ thinkMs, store, namespaces: hasNamespaces, withoutPorcupine, plantMistake: isStale }, run) {
    if (hasNamespaces && store === 'redis') fail('--namespaces only works with --store embedded');
    const noClocks = clockFault();
    if (noClocks !== null) fail(`this scenario sets the clocks of its servers: ${noClocks}`);
    const noGo = withoutPorcupine ? null : missingGo();
    if (noGo !== null) fail(noGo);
    const noVolumes = volumeFault();
    const hasVolumes = noVolumes === null;
    if (!hasVolumes) print(`without full disks and power cuts, because no file system can be mounted: ${noVolumes}`);
    const kinds = faultKinds(store === 'redis', hasVolumes, hasNamespaces);
    run.expectFaults(kinds);
    run.restartClock();
    let longestGapMs = 0;
    await run.eachSeed(async (seed) => {
      const trial = await Trial.start({ store, hasVolumes, hasNamespaces, thinkMs, hasGo: !withoutPorcupine, isStale });
      run.use({ directories: [trial.directory, trial.cluster.directory], close: (keeps) => close(trial, keeps, run) });
      const plan = drawRounds(seed, IDS, kinds);
      for (const _ of run.rounds(ROUNDS_PER_CLUSTER)) {
        const faults = plan.next().value;
        for (const { kind, nodes, holdMs } of faults)
          run.fault(kind, `${kind} of ${nodes.join(' and ')}, then ${seconds(holdMs)}`);
        const gapMs = await trial.round(faults);
        if (gapMs > longestGapMs) run.note('longest time without a commit', `${seconds(gapMs)} (${run.position})`);
        longestGapMs = Math.max(longestGapMs, gapMs);
      }
    });
  },
});

async function close(trial: Trial, keepsEvidence: boolean, run: Run): Promise<void> {
  const { acknowledged, refused, storeUnavailable, unknown } = trial.figures;
  run.count({ acknowledged, refused, 'refused by a store': storeUnavailable, unknown });
  run.count({ 'calls of the app': trial.operations });
  await trial.close(keepsEvidence);
  const { network } = trial.cluster;
  if (network instanceof Machines)
    run.count({ 'delivered packets': network.packets.delivered, 'dropped packets': network.packets.dropped });
}

function seconds(ms: number): string {
  return `${(ms / 1000).toFixed(1)} s`;
}
