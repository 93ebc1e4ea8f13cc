// The state never gets larger than the memory of the smallest node, whatever clients send, and deletes make room again.
import { pause } from '../../cluster/node-process.js';
import type { Scene, Workload } from '../scene.js';

const STATE_BYTES_MAX = 200_000;
const VALUE_BYTES = 5000;
const LOOK_MS = 500;
/** Idempotency keys may take half of it in addition, and what waits on other nodes is not known. */
const TOLERANCE = 1.5;

async function fill(scene: Scene): Promise<void> {
  const { random } = scene;
  let written = 0;
  scene.clients(4, 'writer', async ({ kv }, name) => {
    for (let times = 0; times < 10; times++) {
      const key = `${name}/${random.below(1000)}`;
      if (random.below(10) === 0) await kv.delete(key);
      else await kv.put(key, `${++written}${'v'.repeat(random.below(VALUE_BYTES))}`);
    }
  });
  let locks = 0;
  scene.clients(2, 'owner', async (paxmesh) => void (await paxmesh.lock(`${++locks}`, { ttlMs: 60_000 })));
  scene.client('observer', async () => {
    while (scene.isBusy) {
      await pause(LOOK_MS);
      for (const { id, url } of scene.cluster.nodes) {
        const answer = await fetch(`${url}/v1/node`, { signal: AbortSignal.timeout(LOOK_MS) }).catch(() => null);
        const { state } = ((await answer?.json().catch(() => null)) ?? {}) as { state?: { bytes: number } };
        const bytes = state?.bytes ?? 0;
        scene.check(bytes <= TOLERANCE * STATE_BYTES_MAX, `the state takes ${bytes} bytes on ${id}`, id);
      }
    }
  });
  await scene.quiet();
  const left = await scene.ask(async ({ kv }) => {
    for await (const { key } of kv.list()) await kv.delete(key);
    await kv.put('after the deletes', 'v'.repeat(VALUE_BYTES));
    return (await kv.list().next()).value?.key;
  });
  scene.check(left === 'after the deletes', `${left} is left of ${written} keys`, left ?? '');
}

export const memory: Workload = Object.assign(fill, {
  // The operations need a larger state.
  skipsOperations: true,
  settings: (id: string) => ({ PAXMESH_STATE_BYTES_MAX: String(id === 'c' ? STATE_BYTES_MAX : 10 * STATE_BYTES_MAX) }),
});
