import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, get, type RequestListener, type Server } from 'node:http';
import { type AddressInfo, connect, type Socket } from 'node:net';
import { text } from 'node:stream/consumers';
import { after, describe, it } from 'node:test';
import { DashboardPort } from '../../src/cli/dev/dashboard-port.js';
import { freePort } from '../free-port.js';
import { sendOddRequests } from '../odd-requests.js';

const servers: Server[] = [];
after(() => {
  for (const server of servers) {
    server.close();
    server.closeAllConnections();
  }
});

async function node(listener: RequestListener): Promise<number> {
  const server = createServer({ keepAliveTimeout: 0 }, listener).listen(0, '127.0.0.1');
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
async function ask(url: string, headers = {}): Promise<string> {
  const request = get(url, { agent: false, headers });
  const [answer] = await once(request, 'response');
  return text(answer);
}

/** Returns a connection that has had one response, and stays open. */
async function browserAt(url: string): Promise<Socket> {
  const socket = connect(Number(new URL(url).port), '127.0.0.1');
  socket.write('GET / HTTP/1.1\r\nHost: localhost\r\n\r\n');
  await once(socket, 'data');
  return socket;
}

describe('the dashboard of paxmesh dev', () => {
  it('is served by another node when one is down', async () => {
    const up = await node((_request, response) => response.end('up'));
    const url = await behind(await freePort(), up);
    assert.equal(await ask(url), 'up');
  });

  it('is served by another node when one freezes, and closes the connections to that one', async () => {
    let isFrozen = false;
    const first = await node((_request, response) => void (isFrozen || response.end('first')));
    const url = await behind(first, await node((_request, response) => response.end('second')));
    const browser = await browserAt(url);
    isFrozen = true;
    await once(browser, 'close');
    assert.equal(await ask(url), 'second');
  });

  it('closes the idle connections of a browser when it stops, so that the process can exit', async () => {
    const port = new DashboardPort([await node((_request, response) => response.end('up'))]);
    const browser = await browserAt(await port.start(0));
    port.stop();
    await once(browser, 'close');
    assert.ok(browser.readableEnded);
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
