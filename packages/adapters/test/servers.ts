import { createServer } from 'node:http';
import { setTimeout as pause } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { type AttachedNode, attach } from 'paxmesh';
import { ALONE } from '../../../test/embed/hosts.js';
import { freePort } from '../../../test/free-port.js';

export type Three<Item> = readonly [Item, Item, Item];

/** Starts three nodes of a cluster. The caller must close them. */
export async function threeNodes(): Promise<Three<AttachedNode>> {
  const ports = [await freePort(), await freePort(), await freePort()];
  const members = ports.map((port, place) => `${'abc'[place]}=http://127.0.0.1:${port}`);
  const nodes = await Promise.all(
    ports.map((port, place) => {
      return attach(createServer().listen(port, '127.0.0.1'), { ...ALONE, node: 'abc'[place], members });
    }),
  );
  await Promise.all(nodes.map((node) => node.whenReady()));
  return nodes as unknown as Three<AttachedNode>;
}

/** Messages take some milliseconds, and longer on a busy machine. */
export async function until(read: () => unknown, wanted: unknown): Promise<void> {
  while (!isDeepStrictEqual(await read(), wanted)) await pause(5);
}
