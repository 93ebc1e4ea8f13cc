import type { Random } from '../../src/core/random.js';
import { type NodeProcess, pause } from '../cluster/node-process.js';
import type { Run } from './scenario.js';

const FAULTS = ['killed server', 'killed server', 'frozen server', 'frozen server', 'kill of all'] as const;

/** Kills or freezes one server, or kills all of them, and waits until the cluster is whole again. */
export async function harmServer(
  cluster: { untilReady(): Promise<void> },
  servers: readonly NodeProcess[],
  random: Random,
  run: Run,
): Promise<void> {
  await pause(2000);
  const fault = FAULTS[random.below(FAULTS.length)] ?? 'killed server';
  run.fault(fault);
  const at = random.below(servers.length);
  const harmed = fault === 'kill of all' ? servers : servers.slice(at, at + 1);
  await Promise.all(harmed.map((server) => (fault === 'frozen server' ? server.freeze() : server.kill())));
  await pause(random.below(4000));
  for (const server of harmed) {
    if (fault === 'frozen server') server.thaw();
    else server.start();
  }
  await Promise.all(harmed.map((server) => server.untilReady()));
  await cluster.untilReady();
}
