import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, get, type RequestListener, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { after, describe, it } from 'node:test';
import { DashboardPort } from '../../src/cli/dev/dashboard-port.js';
import { freePort } from '../free-port.js';
import { sendOddRequests } from '../odd-requests.js';
import { until } from '../until.js';

const servers: Server[] = [];
after(() => {
  for (const server of servers) {
    server.close();
    server.closeAllConnections();
  }
});

async function node(listener: RequestListener): Promise<number> {
  const server = createServer(listener).listen(0, '127.0.0.1');
  servers.push(server);
  await once(server, 'listening');
  return (server.address() as AddressInfo).port;
}

async function behind(...nodes: readonly number[]): Promise<string> {
  const port = new DashboardPort(nodes);
  after(() => port.stop());
  return port.start(0);
}

/** Sends a request on a connection of its own. */
async function ask(url: string, headers = {}, signal?: AbortSignal): Promise<string> {
  const request = get(url, { agent: false, headers, ...(signal && { signal }) });
  const [answer] = await once(request, 'response');
  return text(answer);
}

describe('the dashboard of paxmesh dev', () => {
  it('is served by another node when one is down', async () => {
    const up = await node((_request, response) => response.end('up'));
    const url = await behind(await freePort(), up);
    assert.equal(await ask(url), 'up');
  });

  it('is served by another node when one never answers', async () => {
    const paused = await node(() => undefined);
    const up = await node((_request, response) => response.end('up'));
    const url = await behind(paused, up);
    const aborted = get(url, { agent: false }).on('error', () => undefined);
    await once(servers.at(-2) as Server, 'request');
    aborted.destroy();
    await until('the other node answers', () =>
      ask(url, {}, AbortSignal.timeout(1000)).then(
        (answer) => answer === 'up',
        () => false,
      ),
    );
  });

  it('forwards every header unchanged', async () => {
    const url = await behind(await node(({ headers }, response) => response.end(headers.trailer)));
    assert.equal(await ask(url, { Trailer: 'x', 'Transfer-Encoding': 'chunked' }), 'x');
  });

  it('is still served after odd, aborted and half-closed requests', async () => {
    const url = await behind(await node((_request, response) => response.end('up')));
    await sendOddRequests(Number(new URL(url).port), ['/']);
    assert.equal(await ask(url), 'up');
  });
});
