// Fills the memory of a cluster for some time, with `npm run chaos:memory`.
import { parseCount, parseOptions, print } from '../../scripts/program.js';
import { fillMemory, recover, startSmall, stateSizes } from '../cluster/full-memory.js';

const USAGE = `usage: npm run chaos:memory -- [--megabytes N] [--smallest N] [--minutes N]

Six clients add keys, jobs, locks and commands of a state machine to three nodes as fast as they can, overwrite a large value, and send
requests of many MB. No node may end. Then all nodes restart, everything is deleted, and writes must be taken again.

  --megabytes  memory for the heap of each node (default 256)
  --smallest   the same for the third one (default 256)
  --minutes    (default 5)`;

const options = parseOptions(USAGE, {
  megabytes: { type: 'string', default: '256' },
  smallest: { type: 'string', default: '256' },
  minutes: { type: 'string', default: '5' },
});
const megabytes = parseCount('megabytes', options.megabytes);
const cluster = await startSmall([megabytes, megabytes, parseCount('smallest', options.smallest)]);
try {
  const { calls } = await fillMemory(cluster, Number(options.minutes) * 60_000);
  print(JSON.stringify({ calls, state: await stateSizes(cluster) }));
  await recover(cluster);
  print(JSON.stringify({ state: await stateSizes(cluster) }));
} finally {
  await cluster.close();
}
process.exit();
