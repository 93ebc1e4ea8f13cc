import { finished } from 'node:stream';
import type { FastifyInstance, InjectOptions, LightMyRequestResponse } from 'fastify';

/** Sends a request without a connection, and returns its answer as a stream that ends when `signal` fires. */
export function injectStream(
  app: FastifyInstance,
  request: InjectOptions,
  signal: AbortSignal,
): Promise<LightMyRequestResponse> {
  // With a signal that has fired before the request begins, the library emits an error that ends the process. The
  // request begins with the call of `then`, so that must not wait for the next turn.
  if (signal.aborted) return Promise.reject(signal.reason);
  return app.inject({ ...request, signal, payloadAsStream: true }).then((answer) => {
    // The signal ends the stream, but only closes the response if nothing has read the request. One that is passed on has been read.
    finished(answer.stream(), () => answer.raw.res.destroy());
    return answer;
  });
}
