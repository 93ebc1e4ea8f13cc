// Ports for processes that are killed and started again. They lie below the system's range for outgoing connections, so
// that a port stays free while its process is down. Each test process reserves a range of ports by listening on the
// first one until it ends.
import { once } from 'node:events';
import { createServer, type Server } from 'node:net';

/** Above 10080, which is the highest port that `fetch` and browsers refuse to use. */
const PORTS_FROM = 10_100;
const RANGES = 73;
const RANGE_PORTS = 300;

let range: Promise<number> | null = null;
let next = 1;

/** Returns the first of `count` free ports in a row. */
export async function freePorts(count: number): Promise<number> {
  range ??= reserveRange();
  const from = await range;
  for (let tries = 0; tries < RANGE_PORTS; tries++) {
    if (next + count > RANGE_PORTS) next = 1;
    const first = from + next;
    next += count;
    const ports = Array.from({ length: count }, (_, index) => first + index);
    if ((await Promise.all(ports.map(isFree))).every(Boolean)) return first;
  }
  throw new Error(`no ${count} free ports in a row`);
}

export const freePort = (): Promise<number> => freePorts(1);

async function reserveRange(): Promise<number> {
  for (let tries = 0; tries < RANGES; tries++) {
    const from = PORTS_FROM + ((process.pid + tries) % RANGES) * RANGE_PORTS;
    const guard = await listen(from);
    if (guard === null) continue;
    guard.unref();
    return from;
  }
  throw new Error('all ranges of ports are in use');
}

async function isFree(port: number): Promise<boolean> {
  const server = await listen(port);
  if (server === null) return false;
  server.close();
  await once(server, 'close');
  return true;
}

/** Returns null when the port is in use. */
function listen(port: number): Promise<Server | null> {
  const server = createServer();
  return new Promise((resolve) => {
    server.once('error', () => resolve(null));
    server.listen(port, '127.0.0.1', () => resolve(server));
  });
}
