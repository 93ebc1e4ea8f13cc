// Limits how many requests each token may send to this node.
import { performance } from 'node:perf_hooks';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import { PaxmeshError } from '../src/engine/errors.js';

declare module 'fastify' {
  interface FastifyContextConfig {
    /** Its requests are neither counted nor refused. Only for routes that read and commit nothing. */
    isFreeOfQuota?: boolean;
  }
  interface FastifyInstance {
    /**
     * Counts another request of the same caller, for each additional command in a request. Returns quota-exceeded, or
     * null. Undefined if there is no limit.
     */
    countRequest?: (caller: Pick<FastifyRequest, 'tokenName'>) => PaxmeshError | null;
  }
}

const MINUTE_MS = 60_000;

export function quotaCheck(app: FastifyInstance, perMinute: number): (request: FastifyRequest) => PaxmeshError | null {
  /** Requests per token in the current minute. */
  const counts = new Map<string, number>();
  let endsAt = 0;
  const count = ({ tokenName }: Pick<FastifyRequest, 'tokenName'>): PaxmeshError | null => {
    // Health checks and metrics need no token.
    if (tokenName === undefined) return null;
    const now = performance.now();
    if (now >= endsAt) {
      counts.clear();
      endsAt = now + MINUTE_MS;
    }
    const sent = (counts.get(tokenName) ?? 0) + 1;
    counts.set(tokenName, sent);
    if (sent <= perMinute) return null;
    const detail = `this token has used its ${perMinute} requests per minute on this node`;
    return new PaxmeshError('quota-exceeded', detail, { retryAfterMs: Math.ceil(endsAt - now) });
  };
  app.decorate('countRequest', count);
  return (request) => (request.routeOptions.config.isFreeOfQuota ? null : count(request));
}
