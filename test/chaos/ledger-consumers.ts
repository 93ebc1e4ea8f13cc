// A process of ledger.ts that runs the consumers. It tells its parent when it's inside a batch.
import { Paxmesh } from '../../packages/client/src/index.js';
import { Random } from '../../src/core/random.js';
import { runConsumers } from '../cluster/ledger.js';
import { pause } from '../cluster/node-process.js';

const [urls = '', group = '', seed] = process.argv.slice(2);
const random = new Random(Number(seed));
await runConsumers(new Paxmesh({ urls, group, timeoutMs: 4000 }), random, () => {
  process.send?.('batch');
  return pause(10 + random.below(20));
});
