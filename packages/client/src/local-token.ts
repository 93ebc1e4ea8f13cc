// Sends the token of a node that this user runs on this machine (local-nodes.ts). Each node has its own, and a new one after each
// start, so it's looked up for every request.
import type { Fetch } from './exchange.js';
import { type LocalNode, localNodeDirectories, localNodeFile, readLocalNode } from './local-nodes.js';
import { builtinModule } from './platform.js';
import type { FileSystem, OperatingSystem } from './user-files.js';

const LOOPBACK = /^https?:\/\/(?:localhost|127(?:\.\d+){3}|\[::1\])(?::\d+)?(?=\/)/;
const UNAUTHENTICATED = 401;

/** Returns a `fetch` that adds the token. `fetch` must connect directly, so that no proxy gets it. Only works in Node.js. */
export function withLocalToken(fetch: Fetch): Fetch {
  const [fs, os] = [builtinModule<FileSystem>('node:fs'), builtinModule<OperatingSystem>('node:os')];
  if (fs === undefined || os === undefined) return fetch;
  let directories: readonly string[] | undefined;
  const find = (origin: string, path: string): LocalNode | undefined => {
    directories ??= localNodeDirectories(os);
    for (const address of addressesOf(origin)) {
      for (const directory of directories) {
        const node = readLocalNode(fs, `${directory}/${localNodeFile(address)}`);
        if (node?.origin === address && node.token !== undefined && isForNode(node, path)) return node;
      }
    }
    return undefined;
  };
  /** The origins that have accepted their last request without a token. They need no lookup. */
  const open = new Set<string>();

  const ask = async (origin: string, path: string, init: RequestInit): Promise<Response> => {
    const send = (node: LocalNode | undefined): Promise<Response> => {
      if (node === undefined) return fetch(origin + path, init);
      // Another user might listen on the other address of localhost. With TLS, the certificate rules that out, and needs the name.
      const url = (origin.startsWith('https:') ? origin : node.origin) + path;
      return fetch(url, { ...init, headers: { ...init.headers, authorization: `Bearer ${node.token}` } });
    };
    const node = open.has(origin) ? undefined : find(origin, path);
    const response = await send(node).catch((error: unknown) => {
      open.delete(origin);
      throw error;
    });
    if (response.ok && node === undefined) open.add(origin);
    if (response.status !== UNAUTHENTICATED) return response;
    // The node may have started since the lookup.
    open.delete(origin);
    const started = find(origin, path);
    if (started === undefined || started.token === node?.token) return response;
    await response.body?.cancel();
    return send(started);
  };
  return (input, init = {}) => {
    const [origin] = LOOPBACK.exec(String(input)) ?? [];
    return origin === undefined ? fetch(input, init) : ask(origin, String(input).slice(origin.length), init);
  };
}

/** An app's own routes must not get the token, because they might log it, or pass the request to another server. */
function isForNode({ app }: LocalNode, path: string): boolean {
  return app === undefined || (app.prefix !== null && path.startsWith(`${app.prefix}/v1/`));
}

function addressesOf(origin: string): readonly string[] {
  const hosts = origin.includes('localhost') ? ['127.0.0.1', '[::1]'] : [''];
  return hosts.map((host) => new URL(origin.replace('localhost', host)).origin);
}
