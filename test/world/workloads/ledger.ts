// No revision is used twice, no value of a stream is trimmed, and consumers count each value once, although their processes die
// and freeze in the middle of a batch.
import { MAIN } from '../../../src/state/system/groups.js';
import { FROZEN_MS_MAX, Ledger, runConsumers, SHORT_RETENTION } from '../../cluster/ledger.js';
import { pause } from '../../cluster/node-process.js';
import { trimLog } from '../kept-values.js';
import { Operator } from '../operator.js';
import type { Workload } from '../scene.js';

export const ledger: Workload = async (scene) => {
  const { cluster, random, story } = scene;
  const { world } = scene.simulation;
  const bank = new Ledger(random, (holds, message) => scene.check(holds, message));
  const anyUrl = () => `${cluster.urls[random.below(cluster.urls.length)]}/v1/groups/main`;
  await scene.manage('PATCH', '/retention', SHORT_RETENTION);
  await scene.manage('PUT', '/consumers/idle', { streamPrefix: 'rare/' });
  await scene.ask((paxmesh) => bank.open(paxmesh));

  const harm = async (client: string, consumer: string): Promise<void> => {
    const fault = scene.isBusy ? random.below(40) : -1;
    if (fault === 0) await scene.die(client);
    if (fault === 1) {
      const process = scene.process(client);
      story.add('fault', `${client} is frozen in a batch of ${consumer}`);
      process.pause();
      world.after(random.below(FROZEN_MS_MAX), () => process.resume(), world.test);
    }
    await pause(random.below(100));
  };
  for (const client of ['consumer-1', 'consumer-2', 'consumer-3'])
    scene.background(client, (paxmesh) => runConsumers(paxmesh, random, (name) => harm(client, name)));
  scene.clients(3, 'teller', (paxmesh) => bank.transfer(paxmesh));
  scene.clients(1, 'depositor', (paxmesh) => bank.deposit(paxmesh));
  scene.clients(1, 'filler', (paxmesh) => bank.fill(paxmesh, anyUrl()));
  scene.clients(1, 'archiver', (paxmesh) => bank.truncate(paxmesh));
  scene.clients(1, 'auditor', (paxmesh) => bank.audit(paxmesh));
  await scene.quiet();
  await scene.ask((paxmesh) => bank.verify(paxmesh));

  // Faults can leave too little garbage for a move.
  const operator = new Operator(scene);
  await trimLog(operator, MAIN, operator.running);
  await scene.ask(async (paxmesh) => {
    await bank.verify(paxmesh);
    const { instanceId } = await paxmesh.stream('rare/1').append(1);
    const { next } = await paxmesh.consumer('idle').status();
    scene.check(next === instanceId, `an idle consumer doesn't fall behind: it is at ${next} instead of ${instanceId}`);
  });
};
