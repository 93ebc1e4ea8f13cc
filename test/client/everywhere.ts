// One small program for every runtime: a watch, a lock, a stream and an aborted call. It imports nothing but the client.
import { Paxmesh, type PaxmeshError } from '../../packages/client/src/index.js';

const failure = (call: Promise<unknown>): Promise<PaxmeshError> => call.then(Promise.reject, (error) => error);

/** Returns what the program has seen. `name` separates the runtimes. */
export async function tryClient(url: string, name: string, paxmesh = new Paxmesh({ urls: url })): Promise<string> {
  const watched = (async () => {
    const keys: string[] = [];
    for await (const change of paxmesh.kv.watch(`${name}/`)) {
      if (change.type === 'put') keys.push(change.key);
      if (keys.length === 2) break;
    }
    return keys.sort().join(', ');
  })();
  const lock = await paxmesh.lock(name, { ttlMs: 2000 });
  const { code } = await failure(paxmesh.lock(name));
  await lock.kv.put(`${name}/lock`, true);
  const stream = paxmesh.stream(name);
  await stream.append({ order: 17 });
  for (const { value } of (await stream.read()).values) await paxmesh.kv.put(`${name}/stream`, value);
  const keys = await watched;
  const stopping = new AbortController();
  const waiting = failure(paxmesh.lock(name, { waitMs: 3000, signal: stopping.signal }));
  stopping.abort();
  const stopped = await waiting;
  await lock.release();
  return `${code}; ${keys}; ${stopped.code}`;
}

/** Returns the outcome of a write that no node can have received. */
export async function tryUnreachable(url: string): Promise<string> {
  return (await failure(new Paxmesh({ urls: url, timeoutMs: 1000 }).kv.put('key', 1))).outcome;
}
