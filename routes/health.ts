// Health and metrics of this node. They need no token.
import type { FastifyPluginAsync, FastifyRequest } from 'fastify';
import { joined } from '../src/http/bodies.js';
import { operations } from '../src/http/operations.js';
import { PaxmeshError } from '../src/http/schemas/problem.js';
import { Type } from '../src/http/schemas/type.js';

const healthRoutes: FastifyPluginAsync = async (app) => {
  const on = operations(app, 'Node');
  const config = { role: 'open', anyHost: true, isEssential: true } as const;
  const live = async () => ({ live: true });
  const ready = async (request: FastifyRequest) => {
    const answer = app.readiness.answerTo(request);
    if (answer instanceof PaxmeshError) throw answer;
    return answer;
  };

  on('GET /livez', {
    id: 'live',
    summary: 'Check that the process is alive',
    config,
    answers: { 200: ['Alive', 'Live'] },
    handler: live,
  });

  on('GET /readyz', {
    id: 'ready',
    summary: 'Check that this node has been able to serve all its groups since its start',
    description:
      'Needs no token. In a cluster with tokens, only a token for all groups gets all details of the checks, and `*` replaces the name of each group that the caller cannot see.',
    config,
    answers: { 200: ['Ready', 'Ready'] },
    problems: [503],
    handler: ready,
  });

  // By default, HAProxy uses this method for its health checks.
  const probe = { config: { ...config, cors: false }, schema: { hide: true } };
  app.options('/livez', probe, live);
  app.options('/readyz', probe, ready);

  on('GET /metrics', {
    id: 'metrics',
    summary: 'Get metrics for Prometheus',
    description:
      'Needs no token. In a cluster with tokens, a request without one only gets metrics of the node and the group `main`, with maxima instead of the names of streams and consumers.',
    config,
    answers: { 200: ['Text exposition format', { 'text/plain': Type.String() }] },
    handler: async (request, reply) => {
      const texts = await app.metrics.text(request);
      reply.header('content-type', app.metrics.type);
      return joined(texts, app.node.budget);
    },
  });
};

export default healthRoutes;
