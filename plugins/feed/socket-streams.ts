// Streams of Server-Sent Events on one WebSocket. Each is a separate request to this node, with the socket's token, so
// all streams of the API work here, with their usual checks, errors and positions.
import type { FastifyInstance, FastifyRequest } from 'fastify';
import { EVENTS_TYPE } from '../../src/http/schemas/feed.js';
import { parseJson } from '../../src/http/schemas/value.js';
import { authorizationOf } from '../auth.js';
import { injectStream } from './inject-stream.js';
import { CLOSE, type SocketSession } from './socket-session.js';

/** What the client sends: starts a stream, or without a path, ends it. */
interface Order {
  readonly id: number;
  readonly path: string | undefined;
}

/** Estimated time to start a stream. */
const START_MICROS = 200;
/** If more orders wait, the socket is not read, because reading thousands of messages takes long, too. */
const WAITING_MAX = 256;

export class SocketStreams {
  readonly #app: FastifyInstance;
  readonly #request: FastifyRequest;
  readonly #session: SocketSession;
  readonly #open = new Map<number, AbortController>();
  /** Not started yet, because a client can send thousands of orders at the same time. */
  #waiting: Order[] = [];
  #isStarting = false;
  #isEnded = false;

  constructor(app: FastifyInstance, request: FastifyRequest, session: SocketSession) {
    this.#app = app;
    this.#request = request;
    this.#session = session;
  }

  received(message: string): void {
    if (this.#isEnded) return;
    const order = orderIn(message);
    if (order === null) {
      this.#end(CLOSE.badParameters, 'expected: {"id":1,"path":"/groups/main/kv?watch=true"}');
      return;
    }
    this.#waiting.push(order);
    if (this.#waiting.length > WAITING_MAX) this.#session.pause();
    if (!this.#isStarting) void this.#startAll();
  }

  async #startAll(): Promise<void> {
    const { budget } = this.#app.node;
    this.#isStarting = true;
    while (this.#waiting.length > 0) {
      const orders = this.#waiting;
      this.#waiting = [];
      for (const order of orders) {
        if (budget.isOver) await budget.next();
        if (this.#isEnded) return;
        budget.spend(START_MICROS);
        this.#start(order);
      }
    }
    this.#isStarting = false;
    this.#session.resume();
  }

  #start({ id, path }: Order): void {
    this.#open.get(id)?.abort();
    this.#open.delete(id);
    if (path === undefined) return;
    const { connections } = this.#app;
    const ending = new AbortController();
    if (!connections.startStream(ending, this.#request.tokenName)) {
      this.#end(CLOSE.tryLater, 'too many streams are open on this node');
      return;
    }
    this.#open.set(id, ending);
    const failed = (error: unknown): void => {
      if (ending.signal.aborted) return;
      this.#request.log.debug({ err: error }, 'stream failed');
      this.#notice({ id });
    };
    void this.#pass(id, path, ending.signal)
      .catch(failed)
      .finally(() => connections.endStream(ending));
  }

  #end(code: number, reason: string): void {
    this.endAll();
    this.#session.close(code, reason);
  }

  endAll(): void {
    this.#isEnded = true;
    this.#waiting = [];
    for (const ending of this.#open.values()) ending.abort();
  }

  async #pass(id: number, path: string, signal: AbortSignal): Promise<void> {
    const { host } = this.#request.headers;
    const authorization = authorizationOf(this.#request);
    const headers = {
      accept: 'text/event-stream',
      ...(host === undefined ? {} : { host }),
      ...(authorization && { authorization }),
    };
    const url = `${this.#app.mount}/v1${path}`;
    const answer = await injectStream(this.#app, { url, headers }, signal);
    const isStream = answer.statusCode !== 200 || answer.headers['content-type'] === EVENTS_TYPE;
    await this.#notice({ id, status: isStream ? answer.statusCode : 400, headers: answer.headers });
    const number = Buffer.alloc(4);
    number.writeUInt32BE(id);
    for await (const piece of answer.stream()) {
      if (!isStream || signal.aborted) break;
      await this.#session.send(Buffer.concat([number, piece]), true);
    }
    if (this.#open.get(id)?.signal === signal) this.#open.delete(id);
    if (!signal.aborted) await this.#notice({ id });
  }

  #notice(notice: object): Promise<void> | undefined {
    return this.#session.send(Buffer.from(JSON.stringify(notice)), false);
  }
}

function orderIn(message: string): Order | null {
  try {
    const { id, path } = parseJson(message) as Order;
    const isPath = path === undefined || (typeof path === 'string' && path.startsWith('/groups/'));
    return isPath && Number.isInteger(id) && id >= 0 && id < 2 ** 32 ? { id, path } : null;
  } catch {
    return null;
  }
}
