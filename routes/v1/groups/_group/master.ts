// The master of a group and its lease. Every node accepts changes.
import type { FastifyPluginAsync } from 'fastify';
import { operations } from '../../../../src/http/operations.js';
import { masterFor } from '../../../../src/http/passed-on.js';
import { Lease, Preferred, Transfer } from '../../../../src/http/schemas/master.js';

const masterRoutes: FastifyPluginAsync = async (app) => {
  const on = operations(app, 'Master');

  on('GET /master', {
    id: 'getMaster',
    summary: 'Get the master',
    answers: { 200: ['As this node knows it. `node` is null while no node is master', 'Master'] },
    handler: (request) => masterFor(request, request.group.master.view()),
  });

  on('DELETE /master', {
    id: 'releaseMaster',
    summary: 'Make the master release its lease',
    description: 'Returns once the lease has been released.',
    answers: { 200: ['Released', 'Master'] },
    handler: async (request) => masterFor(request, await request.group.master.release(request.context)),
  });

  on('POST /master/transfer', {
    id: 'transferMaster',
    summary: 'Transfer the lease to a voter',
    body: Transfer,
    answers: { 200: ['That voter is master', 'Master'] },
    problems: [400, 404, 409, 503, 504],
    handler: async (request) =>
      masterFor(request, await request.group.master.transfer(request.body.to, request.context)),
  });

  on('GET /master/preferred', {
    id: 'getPreferredMaster',
    summary: 'Get the preferred master',
    answers: { 200: ['As this node has applied it', 'Preferred'] },
    handler: ({ group }) => ({ node: group.master.preferred }),
  });

  on('PUT /master/preferred', {
    id: 'preferMaster',
    summary: 'Set the preferred master',
    description:
      'Any other master transfers the lease once the preferred member has been a connected, caught-up voter for the ' +
      'length of a lease. This also happens after a `transfer`. While its disk is full, a voter with more space is master.',
    body: Preferred,
    answers: { 200: ['Set', 'Preferred'] },
    handler: async ({ group, body: { node }, context }) => {
      await group.master.prefer(node, context);
      return { node };
    },
  });

  on('PUT /master/lease', {
    id: 'setLease',
    summary: 'Set the length of the lease',
    description: 'Replaces the setting PAXMESH_LEASE_MS of all nodes.',
    body: Lease,
    answers: { 200: ['Set', 'Master'] },
    handler: async (request) =>
      masterFor(request, await request.group.master.setLease(request.body.leaseMs, request.context)),
  });
};

export default masterRoutes;
