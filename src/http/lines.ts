// Shared by the routes that take many lines in one request.

import type { FastifyRequest } from 'fastify';
import { BadCommand } from '../state/format/checks.js';
import { LINES_TYPE } from './schemas/batch.js';
import { faultOf, invalidRequest, PaxmeshError } from './schemas/problem.js';

/** Sends lines: an HTTP request, or a client inside this process. */
export type LineCaller = Pick<FastifyRequest, 'server' | 'tokenName' | 'log'>;

/** Throws invalid-request when the request has no body. */
export function linesIn({ body }: FastifyRequest): Buffer {
  if (body instanceof Buffer) return body;
  throw invalidRequest(`send lines of JSON as ${LINES_TYPE}`);
}

/** Counts each line towards the token's quota. Lines beyond it are replaced by errors. */
export function countLines<Line>(caller: LineCaller, lines: (Line | Error)[]): void {
  const { server } = caller;
  // The first one was counted with the request.
  for (let place = 1; server.countRequest !== undefined && place < lines.length; place++) {
    const exceeded = server.countRequest(caller);
    if (exceeded !== null) lines[place] = exceeded;
  }
}

/** Returns what the caller is told about an error. An unexpected one is logged, and its message is not shown. */
export function problemIn({ log }: Pick<LineCaller, 'log'>, error: unknown): PaxmeshError {
  if (error instanceof PaxmeshError) return error;
  if (error instanceof BadCommand) return invalidRequest(faultOf(error));
  log.error({ err: error }, 'unexpected error');
  return new PaxmeshError('internal', 'unexpected error; see the log of this node', { cause: error });
}
