// The admin token that `paxmesh serve` creates if it has no tokens. It's new at each start, so it's worthless once the process has ended.
import type { AddressInfo } from 'node:net';
import type { FastifyBaseLogger } from 'fastify';
import { LOCAL_TOKEN, tokenOf } from '../http/access.js';
import type { Config } from './config/config.js';
import { DEV_NODE } from './config/dev-node.js';
import { saveLocalNode } from './local-node-file.js';
import { newSecret } from './local-secret.js';

export interface LocalToken {
  readonly token: string;
  /** The settings, with this token. */
  readonly config: Config;
  /** Saves the token until the process exits. The node must be listening. */
  save(address: AddressInfo, log: FastifyBaseLogger): void;
}

/** Returns null if the node has tokens, or is meant to be open. */
export function localTokenFor(config: Config, env: NodeJS.ProcessEnv): LocalToken | null {
  if (config.tokens.length > 0 || config.insecure || env[DEV_NODE] === '1') return null;
  const token = newSecret();
  return {
    token,
    config: Object.freeze({ ...config, tokens: [tokenOf(LOCAL_TOKEN, token)] }),
    save({ address, port }, log) {
      const host = address.includes(':') ? `[${address}]` : address;
      const { origin } = new URL(`${config.tls === null ? 'http' : 'https'}://${host}:${port}`);
      const link = config.dashboard ? `${origin}/#token=${token}` : undefined;
      const file = saveLocalNode({ origin, token, link }, log);
      if (file === null) return;
      process.on('exit', file.remove);
      const detail = `this node has no PAXMESH_TOKENS, so it has saved a token in ${file.path}, where your commands and clients find it`;
      log.info({ note: 'local-token', detail }, detail);
    },
  };
}
