// The start of a node whose store has no cluster yet.
import { isAbsolute } from 'node:path';
import type { FastifyBaseLogger } from 'fastify';
import { directoryOf } from '../store/open-store.js';
import type { Config } from './config/config.js';
import { ConfigError } from './config/parsers.js';

/** Throws ConfigError if this node neither belongs to the first members nor knows how to join them. */
export function checkFirstStart({ node, members, seeds }: Config): void {
  if (members.length === 0 || seeds.length > 0 || members.some(({ id }) => id === node)) return;
  throw new ConfigError(
    `PAXMESH_MEMBERS does not include this node (${node}); add ${node}=URL, or set PAXMESH_SEEDS if it will be added to a running cluster`,
  );
}

/** It's a warning unless the settings have an absolute path, because the data might be elsewhere, and apps only show warnings. */
export function logFirstStart({ node, members, store, storeSetting }: Config, log: FastifyBaseLogger): void {
  if (store === 'memory:') return;
  const directory = directoryOf(store);
  const plan = !members.some(({ id }) => id === node)
    ? 'waits to join a cluster'
    : `founds a new cluster${members.length > 1 ? ', unless the other members already have one' : ''}`;
  const detail = `the store in ${directory ?? 'Redis'} is empty, so this node ${plan}`;
  const isCertain = directory === null || (storeSetting.isSet && isAbsolute(store.slice('embedded:'.length)));
  log[isCertain ? 'info' : 'warn']({ note: 'new-store', detail }, detail);
}
