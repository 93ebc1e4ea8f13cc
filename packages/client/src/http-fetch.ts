// A small `fetch` based on node:http. The one in Node.js needs twice the CPU time for a small request, and some
// frameworks replace it with one that caches.
import { type Fetch, NOT_CONNECTED } from './exchange.js';
import { builtinModule } from './platform.js';

interface Incoming {
  readonly statusCode: number;
  readonly headers: Readonly<Record<string, string | readonly string[] | undefined>>;
  readonly readableEnded: boolean;
  readonly destroyed: boolean;
  readonly errored: Error | null;
  read(): Uint8Array | null;
  destroy(): void;
  on(event: string, listener: () => void): void;
  off(event: string, listener: () => void): void;
}

interface Socket {
  on(event: 'error', listener: () => void): void;
  off(event: 'error', listener: () => void): void;
}

interface Outgoing {
  readonly socket: { readonly connecting: boolean; readonly secureConnecting?: boolean } | null;
  on(event: 'error', listener: (error: Error) => void): void;
  once(event: 'close', listener: () => void): void;
  once(event: 'socket', listener: (socket: Socket) => void): void;
  destroy(): void;
  end(body?: string | Uint8Array): void;
}

interface Http {
  readonly Agent: new (options: { readonly keepAlive: boolean; readonly timeout: number }) => object;
  request(url: string, options: object, answered: (answer: Incoming) => void): Outgoing;
}

interface Protocol {
  readonly http: Http;
  readonly agent: object;
}

/**
 * Idle connections are closed after this time, or shortly before the timeout that the server has announced, which Node.js only heeds
 * with this option. A write that is sent just as the server closes the connection would have an unknown outcome.
 */
const IDLE_MS = 30_000;

/** All clients of a process share their connections. */
const protocols = new Map<string, Protocol>();

function protocolOf(url: string): Protocol {
  const name = url.startsWith('https:') ? 'node:https' : 'node:http';
  const known = protocols.get(name);
  if (known !== undefined) return known;
  const http = builtinModule<Http>(name) as Http;
  const protocol = { http, agent: new http.Agent({ keepAlive: true, timeout: IDLE_MS }) };
  protocols.set(name, protocol);
  return protocol;
}

/**
 * Returns undefined on other platforms, and on versions of Node.js without `process.getBuiltinModule`. `agent` is an
 * `http.Agent` for all requests.
 */
export function httpFetch(agent?: object): Fetch | undefined {
  const http = builtinModule<Http>('node:http');
  if (http === undefined) return undefined;
  return (input, init = {}) => {
    const url = String(input);
    const protocol = agent === undefined ? protocolOf(url) : { http, agent };
    return new Promise((resolve, reject) => send(protocol, url, init, resolve, reject));
  };
}

function send(
  { http, agent }: Protocol,
  url: string,
  init: RequestInit,
  resolve: (response: Response | Promise<Response>) => void,
  reject: (error: Error) => void,
): void {
  const { method = 'GET', signal } = init;
  const body = init.body as string | Uint8Array | undefined;
  const headers = Object.assign({}, init.headers, lengthOf(body));
  const request = http.request(url, { method, headers, agent }, (answer) => {
    const { statusCode: status } = answer;
    const isRedirected = status >= 300 && status < 400 && answer.headers['location'] !== undefined;
    if (isRedirected) answer.destroy();
    resolve(isRedirected ? globalThis.fetch(url, init) : responseOf(answer, signal));
  });
  const cut = (): void => {
    const { socket } = request;
    const isConnected = socket !== null && !socket.connecting && socket.secureConnecting !== true;
    const cause = Object.assign(new Error('cut'), isConnected ? {} : { code: NOT_CONNECTED });
    reject(new TypeError('fetch failed', { cause }));
    request.destroy();
  };
  signal?.addEventListener('abort', cut);
  request.once('close', () => signal?.removeEventListener('abort', cut));
  request.on('error', (cause) => reject(new TypeError('fetch failed', { cause })));
  request.once('socket', ignoreLateErrors);
  request.end(body);
}

/**
 * If a connection is reset after the answer, while the body is still being sent, Node.js 20 removes its own listener from the
 * socket before it emits the error. That would end the process.
 */
export function ignoreLateErrors(socket: Socket): void {
  // The socket may have had a request before.
  socket.off('error', ignore);
  socket.on('error', ignore);
}

function ignore(): void {}

function lengthOf(body: string | Uint8Array | undefined): Readonly<Record<string, string>> {
  if (body === undefined) return {};
  return { 'content-length': String(typeof body === 'string' ? encoder.encode(body).length : body.length) };
}

const encoder = new TextEncoder();

/** Returns the parts of a response that exchange.ts needs. */
function responseOf(answer: Incoming, signal: RequestInit['signal']): Response {
  const { statusCode: status, headers } = answer;
  // `next` finds the error in `answer.errored`. This listener only keeps it from being thrown as an unhandled event.
  answer.on('error', ignore);
  const read = (): Promise<{ readonly done: boolean; readonly value?: Uint8Array }> => next(answer, signal);
  const response = {
    status,
    ok: status >= 200 && status < 300,
    headers: { get: (name: string) => headers[name]?.toString() ?? null },
    body: { getReader: () => ({ read }), cancel: async () => answer.destroy() },
    text: async () => {
      const decoder = new TextDecoder();
      let text = '';
      for (let piece = await read(); !piece.done; piece = await read())
        text += decoder.decode(piece.value, { stream: true });
      return text + decoder.decode();
    },
  };
  return response as unknown as Response;
}

async function next(
  answer: Incoming,
  signal: RequestInit['signal'],
): Promise<{ readonly done: boolean; readonly value?: Uint8Array }> {
  for (;;) {
    // Node.js drops the unread part of a destroyed request, and then reports a normal end.
    if (signal?.aborted === true) throw new Error('cut');
    const value = answer.read();
    if (value !== null) return { done: false, value };
    if (answer.readableEnded) return { done: true };
    if (answer.destroyed) throw answer.errored ?? new Error('the connection was closed');
    await change(answer);
  }
}

const CHANGES = ['readable', 'end', 'close'];

function change(answer: Incoming): Promise<void> {
  return new Promise((resolve) => {
    const settle = (): void => {
      for (const event of CHANGES) answer.off(event, settle);
      resolve();
    };
    for (const event of CHANGES) answer.on(event, settle);
  });
}
