import type { GroupId } from '../core/ids.js';
import type { LogStore } from '../engine/log-store.js';
import { usedPackages } from '../engine/offline/used-packages.js';
import { nameOf } from '../state/system/groups.js';
import { featuresWith } from './features.js';

/** Writes a line to standard error for each group whose packages aren't installed. Commands on a store work without them. */
export async function warnOfMissingPackages(store: LogStore, groups: readonly GroupId[]): Promise<void> {
  const installed = (await featuresWith()).map((feature) => feature.package);
  for (const group of groups) {
    const missing = [...(await usedPackages(store, group))].filter((name) => !installed.includes(name));
    if (missing.length === 0) continue;
    const problem = `the group ${nameOf(group)} has rows that only ${missing.join(' and ')} can read`;
    process.stderr.write(
      `paxmesh: ${problem}; they are kept, but run npm install ${missing.join(' ')} beside paxmesh before you start a node\n`,
    );
  }
}
