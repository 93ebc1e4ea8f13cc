// A mirror that begins while keys change equals the list when all is quiet.
import { pause } from '../../cluster/node-process.js';
import type { Workload } from '../scene.js';

/** More than one page of a watch. */
const KEYS = 1200;
const KEYS_AT_ONCE = 100;
/** So large that a page does not fit the buffers of a connection. */
const VALUE = 'v'.repeat(1000);
const CHANGES = 5;
const MIRRORS = 4;

export const watch: Workload = async (scene) => {
  const key = (number: number): string => `w/${String(number).padStart(4, '0')}`;
  for (let from = 0; from < KEYS; from += KEYS_AT_ONCE) {
    const then = Array.from({ length: KEYS_AT_ONCE }, (_, index) => ({
      put: { key: key(from + index), value: VALUE },
    }));
    await scene.manage('POST', '/kv', { then });
  }
  // Later faults would make the mirrors begin anew, which would repair them.
  await scene.quiet();
  const mirrors: ReadonlyMap<string, unknown>[] = [];
  for (let number = 1; number <= CHANGES; number++) {
    const names = Array.from({ length: MIRRORS }, (_, index) => `mirror-${number}-${index}`);
    for (const name of names) {
      scene.background(name, async ({ kv }) => void mirrors.push(await kv.mirror('w/')));
    }
    // They pause after the first page, and resume one after the other while a key changes.
    await pause(2);
    for (const name of names) scene.process(name).pause();
    await pause(10);
    const written = scene.manage('PUT', `/kv/${key(number)}`, number);
    for (const name of names) {
      await pause(1);
      scene.process(name).resume();
    }
    await written;
  }
  await scene.quiet();
  const list = await scene.ask(async ({ kv }) => {
    const values = new Map<string, unknown>();
    for await (const { key, value } of kv.list('w/')) values.set(key, value);
    return values;
  });
  for (const mirror of mirrors) {
    for (const [key, value] of list) {
      scene.check(
        mirror.get(key) === value,
        `a mirror has ${key} = ${String(mirror.get(key)).slice(0, 9)}, the list has ${value}`,
        'mirror',
      );
    }
  }
};
