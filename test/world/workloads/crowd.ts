// However much clients ask for at once, no node blocks its event loop for long (turn-watch.ts), and every watch is told the last change.
import type { Workload } from '../scene.js';

const WATCHES = 1000;
const CHANGES = 2;
/** As many as a request may have. */
const LINES = 10_000;

export const crowd: Workload = async (scene) => {
  const told = new Map<string, unknown>();
  for (let number = 0; number < WATCHES; number++) {
    const name = `watch-${number}`;
    scene.background(name, async ({ kv }) => {
      for await (const change of kv.watch('seen')) if (change.type === 'put') told.set(name, change.value);
    });
  }
  const lines = (line: (key: string) => object): string =>
    Array.from({ length: LINES }, (_, number) => JSON.stringify(line(`many/${number}`))).join('\n');
  const puts = lines((key) => ({ machine: 'kv', value: { op: 'put', key, value: key, ttlMs: 10_000 } }));
  const reads = lines((key) => ({ key }));
  for (let change = 1; change <= CHANGES; change++) {
    await scene.manage('POST', '/commands', puts);
    await scene.manage('POST', '/reads', reads);
    await scene.manage('PUT', '/kv/seen', { change });
  }
  await scene.quiet();
  const late = [...told].find(([, value]) => (value as { readonly change: number }).change !== CHANGES)?.[0];
  scene.check(told.size === WATCHES && late === undefined, `${late ?? 'a watch'} was not told the last change`);
};
