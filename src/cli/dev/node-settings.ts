// The nodes inherit the settings in the environment of `paxmesh dev`, except for those that it chooses itself.
import { variablesIn } from '../../node/config/clean.js';
import { CLIENT_VARIABLES, isServiceLink } from '../../node/config/config.js';
import { CommandFailed } from '../command.js';

/** Values by the name of their environment variable. */
export type NodeSettings = Readonly<Record<string, string>>;

const PLAIN_HTTP = 'its nodes use plain HTTP; use paxmesh serve for TLS';
const CHOSEN: Readonly<Record<string, string>> = {
  PAXMESH_NODE: 'it names its nodes a, b, c…',
  PAXMESH_LISTEN: 'use --port',
  PAXMESH_URL_ADVERTISED: 'use --port',
  PAXMESH_MEMBERS: 'use --nodes',
  PAXMESH_SEEDS: 'use --nodes',
  PAXMESH_STORE: 'use --store and --data',
  PAXMESH_TLS_CERT: PLAIN_HTTP,
  PAXMESH_TLS_KEY: PLAIN_HTTP,
  PAXMESH_TLS_CA: PLAIN_HTTP,
};

/** Returns the settings for all nodes. Throws CommandFailed for settings that have no effect here. */
export function nodeSettings(env: NodeJS.ProcessEnv): NodeSettings {
  const settings: Record<string, string> = {};
  for (const [name, value] of variablesIn(env)) {
    if (value.trim() === '' || CLIENT_VARIABLES.includes(name)) continue;
    if (isServiceLink(name, value)) continue;
    const why = CHOSEN[name];
    if (why !== undefined) throw new CommandFailed(`paxmesh dev does not support ${name}: ${why}`);
    settings[name] = value;
  }
  return settings;
}

/** Returns a token that may write, or null when there is none. */
export function tokenIn({ PAXMESH_TOKENS: tokens = '' }: NodeSettings): string | null {
  const all = tokens.split(/[,\n]/).map((token) => token.trim().split(':'));
  return (
    all
      .find(([, role]) => role === 'admin' || role === 'write')
      ?.slice(2)
      .join(':') ?? null
  );
}
