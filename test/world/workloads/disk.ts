// While `keepBytes` limits the log, its disk is never full for good, however large the values are.
import type { Scene, Workload } from '../scene.js';

const DISK_BYTES = 8 * 1024 * 1024;
const KEEP_BYTES = 2 * 1024 * 1024;
const VALUE_BYTES = 60_000;

async function fill(scene: Scene): Promise<void> {
  await scene.manage('PATCH', '/retention', { keepBytes: KEEP_BYTES, keepDays: 0 });
  let written = 0;
  scene.clients(2, 'writer', async ({ kv }) => {
    for (let times = 0; times < 10; times++) await kv.put('settings', `${++written}${'v'.repeat(VALUE_BYTES)}`);
  });
  await scene.quiet();
  const isPossible = await scene.ask(({ kv }) =>
    kv.put('settings', 'small').then(
      () => true,
      () => false,
    ),
  );
  scene.check(isPossible, `writes still fail after ${written} large values`, 'settings');
}

export const disk: Workload = Object.assign(fill, { diskBytes: DISK_BYTES });
