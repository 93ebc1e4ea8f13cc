// Saves where an app listens, so that its user's commands find it (cli/local-apps.ts), and the credentials of an app without tokens.
import type { AddressInfo } from 'node:net';
import { networkInterfaces } from 'node:os';
import { NOWHERE } from '../base/no-address.js';
import type { Config } from '../node/config/config.js';
import { projectFolder } from '../node/config/find-store.js';
import { type SavedFile, saveLocalNode } from '../node/local-node-file.js';
import type { AppEndpoint } from './app-server.js';

interface Credentials {
  /** For commands. Only this process accepts it. */
  readonly token: string | undefined;
  /** For the dashboard. */
  readonly key: string | null;
}

/** Also logs the dashboard's address, but never its key. Returns null if the file can't be saved. */
export function saveLocalApp(
  { dashboard, members, urlAdvertised }: Config,
  { hasApi, isSecure, log, page, prefix }: AppEndpoint,
  address: AddressInfo | string,
  { token, key }: Credentials,
): SavedFile | null {
  const cluster =
    members.length > 1
      ? members
          .map(({ url }) => url)
          .sort()
          .join()
      : JSON.stringify(address);
  const app = { folder: projectFolder(), cluster, prefix: hasApi ? prefix : null };
  if (typeof address === 'string') return saveLocalNode({ origin: `unix:${address}`, app }, log);
  const originAt = (host: string): string => `${isSecure ? 'https' : 'http'}://${host}:${address.port}`;
  const node = { origin: new URL(originAt(hostOf(address))).origin, token, app };
  if (key === null || !dashboard) return saveLocalNode(node, log);
  const url = (urlAdvertised === NOWHERE ? originAt('127.0.0.1') : urlAdvertised) + prefix + page;
  const file = saveLocalNode({ ...node, link: `${url}#key=${key}` }, log);
  log.warn(`the dashboard is at ${url}; to sign in, open the link that npx paxmesh dashboard prints`);
  return file;
}

/** Returns a host that only reaches this server. With `ipv6Only`, another process can have the same port on 127.0.0.1. */
function hostOf({ address }: AddressInfo): string {
  if (address === '::') {
    const hasIpv6 = Object.values(networkInterfaces()).some((each) => each?.some((own) => own.address === '::1'));
    return hasIpv6 ? '[::1]' : '127.0.0.1';
  }
  if (address === '0.0.0.0') return '127.0.0.1';
  // A URL can't have the zone of a link-local address.
  return address.includes(':') ? `[${address.replace(/%.*/, '')}]` : address;
}
