// Converts every failure into a problem document, even for requests that are not valid HTTP. Unexpected errors are
// logged and reported as `internal`, without their message.
import type { IncomingMessage, ServerResponse } from 'node:http';
import { clearTimeout, setTimeout } from 'node:timers';
import type { FastifyError, FastifyReply, FastifyRequest } from 'fastify';
import fp from 'fastify-plugin';
import { type ErrorCode, PaxmeshError } from '../src/engine/errors.js';
import { dropInput, type HttpSocket } from '../src/http/http-socket.js';
import { forKeyedWrite, forUnroutedRequest } from '../src/http/request-rules.js';
import { BadCommand, faultOf, PROBLEM_TYPE, problemJson } from '../src/http/schemas/problem.js';
import { traceOf } from './request-log.js';

declare module 'fastify' {
  interface FastifyContextConfig {
    /** Whether the path or the body can contain idempotency keys. */
    isAboutKey?: (request: FastifyRequest) => boolean;
  }
}

/** How long, and how many bytes, a client can keep sending after its request was refused. */
const READ_ON_MS = 10_000;
const READ_ON_BYTES = 64 * 1024 * 1024;
const TIMED_OUT = 408;

export default fp(
  async (app) => {
    app.setErrorHandler((error: FastifyError, request, reply) => {
      // If the client has closed a streaming response, there is no connection to send the error to.
      const isCutShort = error.name === 'AbortError' || error.code === 'ERR_STREAM_PREMATURE_CLOSE';
      if (!isCutShort || !reply.raw.destroyed) sendProblem(error, request, reply);
    });
    app.setNotFoundHandler((request, reply) => sendProblem(notFound(request), request, reply));
  },
  { name: 'errors' },
);

export function checkAddress(request: FastifyRequest): PaxmeshError | null {
  return request.is404 ? notFound(request) : null;
}

export function sendProblem(error: Error, request: FastifyRequest, reply: FastifyReply): void {
  reply.send(problemFor(error, request, reply));
}

/** Sets the status and the headers for an error, and returns its document. */
export function problemFor(error: Error, request: FastifyRequest, reply: FastifyReply): string {
  const problem = withOutcomeFor(request, paxmeshErrorOf(error));
  if (problem.code === 'internal') {
    const fields = { method: request.method, path: pathOf(request), ...traceOf(request) };
    request.log.error({ err: error, ...fields }, 'unexpected error');
  }
  if (problem.retryAfterMs !== null) reply.header('retry-after', String(Math.ceil(problem.retryAfterMs / 1000)));
  if (problem.replayed) reply.header('idempotency-replayed', 'true');
  if (problem.code === 'unauthenticated') reply.header('www-authenticate', 'Bearer');
  // Requests from inside this process have no connection and no `complete`.
  if (hasBody(request.raw) && request.raw.complete === false) {
    reply.removeHeader('connection');
    readOn(request.raw, reply.raw);
  }
  reply.code(problem.status).header('content-type', PROBLEM_TYPE);
  return problemJson(problem, request.server.mount);
}

function withOutcomeFor(request: FastifyRequest, error: PaxmeshError): PaxmeshError {
  const { ignoresKey = request.method === 'GET', isAboutKey } = request.routeOptions.config;
  if (request.headers['idempotency-key'] !== undefined && !ignoresKey)
    return forKeyedWrite(error, request.raw, request.server.mount);
  return isAboutKey?.(request) === true ? error.forKey() : error;
}

export function hasBody({ headers }: IncomingMessage): boolean {
  return headers['content-length'] !== undefined || headers['transfer-encoding'] !== undefined;
}

/**
 * Reads and drops the rest of the body. If the connection were closed while the client is sending, the client would get
 * a connection error instead of the response.
 */
function readOn(request: IncomingMessage, response: ServerResponse): void {
  const { socket } = request;
  const isLast = !response.shouldKeepAlive || response.hasHeader('connection');
  response.removeHeader('connection');
  response.shouldKeepAlive = true;
  const timer = setTimeout(() => socket.destroy(), READ_ON_MS).unref();
  let leftBytes = READ_ON_BYTES;
  request.on('data', ({ length }: Buffer) => {
    leftBytes -= length;
    if (leftBytes < 0) socket.destroy();
  });
  request.once('close', () => {
    clearTimeout(timer);
    if (!isLast) return;
    if (response.writableFinished) socket.destroySoon();
    else response.once('finish', () => socket.destroySoon());
  });
}

const FRAMEWORK: Readonly<Record<string, readonly [ErrorCode, string]>> = {
  FST_ERR_CTP_BODY_TOO_LARGE: ['value-too-large', 'the body is larger than the limit of this node'],
  FST_ERR_CTP_INVALID_CONTENT_LENGTH: ['invalid-request', 'the body does not have the length of its Content-Length'],
  FST_ERR_BAD_URL: ['invalid-request', 'the path is not a well-formed URL'],
};

const BY_STATUS: Readonly<Record<number, ErrorCode>> = {
  401: 'unauthenticated',
  403: 'forbidden',
  404: 'not-found',
  413: 'value-too-large',
  415: 'unsupported-encoding',
};

function paxmeshErrorOf(error: Error & Partial<FastifyError>): PaxmeshError {
  if (error instanceof PaxmeshError) return error;
  if (error instanceof BadCommand) return new PaxmeshError('invalid-request', faultOf(error));
  const known = error.code === undefined ? undefined : FRAMEWORK[error.code];
  if (known !== undefined) return new PaxmeshError(known[0], known[1]);
  const status = error.statusCode ?? 500;
  if (status >= 400 && status < 500) return new PaxmeshError(BY_STATUS[status] ?? 'invalid-request', error.message);
  return new PaxmeshError('internal', 'unexpected error; see the log of this node', { cause: error });
}

function notFound(request: FastifyRequest): PaxmeshError {
  return new PaxmeshError('not-found', `there is no ${request.method} ${pathOf(request)}`);
}

function pathOf(request: FastifyRequest): string {
  return (request.originalUrl.split('?', 1)[0] ?? '').slice(0, 200);
}

/**
 * Answers connections without a valid request: too slow, too long, or not HTTP. While an earlier request is in
 * progress, it closes the connection without an answer, because the client would take `outcome: none` as the answer to
 * that request.
 *
 * The answer is final for the connection. A request that was only late can still arrive, and the client takes the answer to be
 * about that one, so it must not run.
 */
export function answerClientError(node: string, error: ClientError, socket: HttpSocket): void {
  // The client already has its answer.
  if (socket.writableEnded && error.code !== 'ECONNRESET') return;
  const answering = socket._httpMessage;
  const working = answering?.req.complete === true || answering?.headersSent === true;
  if (error.code === 'ECONNRESET' || !socket.writable || working) {
    socket.destroy();
    return;
  }
  dropInput(socket);
  const [status, words, detail, code] = refusalOf(error);
  const body = problemJson(forRequestOn(socket, new PaxmeshError(code, detail, { status })));
  socket.end(
    `HTTP/1.1 ${status} ${words}\r\nPaxmesh-Node: ${node}\r\nContent-Type: ${PROBLEM_TYPE}\r\nContent-Length: ${Buffer.byteLength(body)}\r\nConnection: close\r\n\r\n${body}`,
  );
  const timer = setTimeout(() => socket.destroy(), READ_ON_MS).unref();
  socket.once('close', () => clearTimeout(timer));
}

/** Returns the problem with the outcome that is true of the request, as far as it has arrived. */
function forRequestOn({ _httpMessage: answering }: HttpSocket, problem: PaxmeshError): PaxmeshError {
  if (answering) return forUnroutedRequest(problem, answering.req);
  // Late headers might have an idempotency key, with which an earlier attempt was applied. Invalid ones were invalid then, too.
  return problem.status === TIMED_OUT ? problem.forKey() : problem;
}

interface ClientError extends NodeJS.ErrnoException {
  /** The input of the parser, a Buffer. */
  readonly rawPacket?: unknown;
}

type ClientRefusal = readonly [number, string, string, ErrorCode];

const CLIENT_ERRORS: Readonly<Record<string, ClientRefusal>> = {
  HPE_HEADER_OVERFLOW: [431, 'Request Header Fields Too Large', 'URL and headers are too long', 'invalid-request'],
  ERR_HTTP_REQUEST_TIMEOUT: [TIMED_OUT, 'Request Timeout', 'the request did not arrive in time', 'invalid-request'],
  HPE_CHUNK_EXTENSIONS_OVERFLOW: [413, 'Payload Too Large', 'the chunk extensions are too long', 'invalid-request'],
};

const METHOD_LINE = /^[A-Z][A-Z-]{0,31} \//;

function refusalOf({ code = '', rawPacket }: ClientError): ClientRefusal {
  const start = Buffer.isBuffer(rawPacket) ? rawPacket.toString('latin1', 0, 64) : '';
  if (code === 'HPE_INVALID_METHOD' && METHOD_LINE.test(start))
    return [404, 'Not Found', 'this method is not supported', 'not-found'];
  return CLIENT_ERRORS[code] ?? [400, 'Bad Request', 'the request is not well-formed HTTP/1.1', 'invalid-request'];
}
