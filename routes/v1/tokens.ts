// Tokens that are created, listed and removed while the cluster runs.
import { createHash, randomBytes } from 'node:crypto';
import type { FastifyPluginAsync } from 'fastify';
import { LOCAL_TOKEN } from '../../src/http/access.js';
import { operations } from '../../src/http/operations.js';
import { PaxmeshError } from '../../src/http/schemas/problem.js';
import { NewToken } from '../../src/http/schemas/token.js';
import { Type } from '../../src/http/schemas/type.js';

const TOKEN_BYTES = 24;

const tokenRoutes: FastifyPluginAsync = async (app) => {
  const on = operations(app, 'Node');
  const change = {
    config: { role: 'admin', needsConfiguredToken: true },
    problems: [400, 403, 404, 503],
  } as const;

  on('GET /tokens', {
    id: 'listTokens',
    summary: 'List the tokens, without their values',
    config: { role: 'admin' },
    answers: { 200: ['Those of PAXMESH_TOKENS first', 'TokenList'] },
    problems: [401, 403],
    handler: () => {
      const configured = app.configuredTokens
        .filter(({ name }) => name !== LOCAL_TOKEN)
        .map(({ name, role }) => ({ name, role, group: null, configured: true }));
      const stored = app.node.tokens.list.map(({ name, role, group }) => ({ name, role, group, configured: false }));
      return { tokens: [...configured, ...stored] };
    },
  });

  on('POST /tokens', {
    ...change,
    id: 'addToken',
    summary: 'Create a token',
    description:
      'Needs an admin token from PAXMESH_TOKENS. Every node accepts the new token immediately. Only the first response shows it, even if you repeat the request with its `Idempotency-Key`. If you missed it, remove the token and create another.',
    body: NewToken,
    answers: { 201: ['The token is shown only here', 'MadeToken'] },
    handler: async (request, reply) => {
      const { name, role, group = null } = request.body;
      if (app.configuredTokens.length === 0) {
        throw new PaxmeshError('forbidden', 'this node does not use tokens; set PAXMESH_TOKENS first');
      }
      const token = randomBytes(TOKEN_BYTES).toString('base64url');
      const digest = createHash('sha256').update(token).digest('hex');
      const isNew = await app.node.tokens.add({ name, role, group, digest }, request.context);
      reply.header('cache-control', 'no-store');
      return isNew ? { name, role, group, token } : { name, role, group };
    },
  });

  on('DELETE /tokens', {
    ...change,
    id: 'removeToken',
    summary: 'Remove the tokens with a name',
    description:
      'Nodes refuse them, and close their feeds, as soon as they hear of it. If no majority of a group that they reach has heard of it, the answer is a 504 with the outcome `committed`, whose `servers` names those that have not.',
    query: Type.Object({ name: Type.String({ description: 'Name of the token' }) }),
    answers: { 204: ['Removed'] },
    problems: [...change.problems, 504],
    handler: ({ query, context }) => app.node.tokens.remove(query.name, context),
  });
};

export default tokenRoutes;
