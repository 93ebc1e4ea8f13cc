// The folder for data that apps and `paxmesh dev` use by default, and how they keep out of each other's way.
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { ConfigError } from './parsers.js';

export const DEFAULT_DATA = '.paxmesh';

/** The file in which `paxmesh dev` records its nodes and ports. */
export const devFile = (data: string, store: string): string => join(data, `dev-${store}.json`);

/** Throws if an app would use the data of `paxmesh dev` by default, and then wait for its other nodes. */
export function refuseDevData(data: string): void {
  if (!existsSync(devFile(data, 'embedded'))) return;
  const advice = "set PAXMESH_STORE to another one, such as 'embedded:data'";
  throw new ConfigError(`the folder ${data} has the data of paxmesh dev; ${advice}`);
}
