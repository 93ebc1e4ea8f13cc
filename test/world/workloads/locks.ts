// Two clients never believe at the same time that they hold a lock. When one dies with it, no other gets it before its ttl is over.
import type { Lock } from '../../../packages/client/src/index.js';
import { pause } from '../../cluster/node-process.js';
import type { Workload } from '../scene.js';

const NAME = 'printer';
const TTL_MS = 3000;

interface Holder {
  readonly name: string;
  /** null: the client has died. */
  readonly lock: Lock | null;
  readonly keepsUntil: number;
}

export const locks: Workload = async (scene) => {
  const { random } = scene;
  let last: Holder = { name: '', lock: null, keepsUntil: 0 };

  /** The holder can't renew, and can only tell by its clock that the lock has ended. */
  const freeze = (name: string): void => {
    const { world } = scene.simulation;
    const process = scene.process(name);
    scene.story.add(name, 'is frozen');
    process.pause();
    world.after(2 * TTL_MS, () => process.resume(), world.test);
  };

  /** Runs in the client that has just got the lock. */
  const work = async (name: string, lock: Lock, askedAt: number): Promise<void> => {
    const { name: other, lock: held, keepsUntil } = last;
    const isHeld = held !== null && scene.process(other).look(() => held.isHeld);
    scene.check(!isHeld, `${name} has got the lock while ${other} believes that it holds it`, NAME);
    const earlyMs = Math.round(keepsUntil - scene.now);
    scene.check(earlyMs <= 0, `${name} has got the lock ${earlyMs} ms before the ttl of ${other} is over`, NAME, other);
    last = { name, lock, keepsUntil: 0 };
    if (random.below(4) === 0) {
      last = { name, lock: null, keepsUntil: askedAt + TTL_MS };
      await scene.die(name);
    }
    if (random.below(4) === 0) freeze(name);
    for (let turns = random.below(8); turns > 0 && lock.isHeld; turns--) await pause(500);
  };

  scene.clients(2, 'holder', async (paxmesh, name) => {
    const askedAt = scene.now;
    const lock = await paxmesh.lock(NAME, { ttlMs: TTL_MS, waitMs: random.below(2) * 5000 });
    await work(name, lock, askedAt);
    await lock.release();
  });
  scene.clients(2, 'leader', async (paxmesh, name) => {
    const askedAt = scene.now;
    const signal = AbortSignal.timeout(10_000);
    await paxmesh.lead(NAME, (term) => work(name, term, askedAt), { ttlMs: TTL_MS, signal });
  });
  await scene.quiet();
};
