// A proxy in front of one node that loses answers, replaces them by its own, holds requests back and delivers them late, or sends
// another copy of a request when a node is slow.
import { once } from 'node:events';
import { createServer, type IncomingMessage, request, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { setTimeout } from 'node:timers/promises';
import { ignoreLateErrors } from '../../packages/client/src/http-fetch.js';

type Fault = 'lose-answer' | 'replace-answer' | 'hold-request' | 'send-copy';

const SLOW_MS = 1100;

export class FaultProxy {
  readonly #server: Server;
  readonly #target: URL;
  #faults: Fault[] = [];
  #held: (() => Promise<unknown>)[] = [];
  /** The body of each request, in order. */
  readonly seen: string[] = [];

  private constructor(target: string) {
    this.#target = new URL(target);
    this.#server = createServer((incoming, answer) => void this.#serve(incoming, answer));
  }

  static async start(target: string): Promise<FaultProxy> {
    const proxy = new FaultProxy(target);
    proxy.#server.listen(0, '127.0.0.1');
    await once(proxy.#server, 'listening');
    return proxy;
  }

  get url(): string {
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  /** Sets the faults of the next requests. */
  next(...faults: Fault[]): void {
    this.#faults = faults;
  }

  /** Delivers the requests that were held back. */
  async deliver(): Promise<void> {
    await Promise.all(this.#held.splice(0).map((send) => send()));
  }

  async close(): Promise<void> {
    this.#server.closeAllConnections();
    this.#server.close();
  }

  async #serve(incoming: IncomingMessage, answer: ServerResponse): Promise<void> {
    const fault = this.#faults.shift();
    const body = await buffer(incoming);
    this.seen.push(String(body));
    if (fault === 'hold-request' || fault === 'send-copy') {
      this.#held.push(async () => buffer(await this.#forward(incoming, body)));
      if (fault === 'hold-request') return;
      await setTimeout(SLOW_MS);
    }
    const answered = await this.#forward(incoming, body);
    const bytes = await buffer(answered);
    if (fault === 'lose-answer') answer.destroy();
    else if (fault === 'replace-answer') {
      answer.writeHead(504, { 'content-type': 'application/json' }).end('{"message":"Endpoint request timed out"}');
    } else answer.writeHead(answered.statusCode ?? 502, answered.headers).end(bytes);
  }

  async #forward({ method = 'GET', url = '/', headers }: IncomingMessage, body: Buffer): Promise<IncomingMessage> {
    const { hostname, port } = this.#target;
    const forwarded = request({ hostname, port, method, path: url, headers }).once('socket', ignoreLateErrors);
    forwarded.end(body);
    const [answered] = (await once(forwarded, 'response')) as [IncomingMessage];
    return answered;
  }
}
