// A process of queue.ts that handles jobs. It tells its parent when it's inside a batch.
import { setTimeout as pause } from 'node:timers/promises';
import { Paxmesh } from '../../packages/client/src/index.js';
import { work } from '../cluster/jobs.js';

const paxmesh = new Paxmesh({ urls: process.argv[2], timeoutMs: 4000 });
process.once('SIGTERM', () => void paxmesh.close());
await work(paxmesh, {
  crash: () => process.kill(process.pid, 'SIGKILL'),
  during: () => {
    process.send?.('batch');
    return pause(50);
  },
});
process.exit();
