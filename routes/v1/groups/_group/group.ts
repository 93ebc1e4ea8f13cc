import type { FastifyPluginAsync, FastifyRequest } from 'fastify';
import type { GroupStatus } from '../../../../src/engine/views.js';
import { operations } from '../../../../src/http/operations.js';
import { masterFor } from '../../../../src/http/passed-on.js';
import { withPoolAddresses } from '../../../../src/http/pool-addresses.js';
import { GroupPatch } from '../../../../src/http/schemas/group.js';
import { TimeoutQuery } from '../../../../src/http/schemas/parameters.js';
import { invalidRequest, otherHistory, PaxmeshError } from '../../../../src/http/schemas/problem.js';
import { RepeatableHeaders, repeatable } from '../../../../src/http/schemas/proposal.js';
import { Type } from '../../../../src/http/schemas/type.js';

/** Throws what `request.group` does, but works for groups that other nodes host. */
async function statusOf({ server, params, query }: FastifyRequest): Promise<GroupStatus> {
  const status = await server.node.hosts.status((params as { readonly group: string }).group);
  const { gid = status.gid } = query as { readonly gid?: string };
  if (gid !== status.gid) throw otherHistory(status.group, status.gid);
  return status;
}

/** If the name has been taken again, a repeated removal refers to another group, so the log refuses its key. */
async function explainRepeat(error: unknown, request: FastifyRequest, name: string): Promise<never> {
  const { idempotencyKey, client } = repeatable(request);
  const isReused = error instanceof PaxmeshError && error.code === 'idempotency-key-reused';
  if (!isReused || idempotencyKey === undefined) throw error;
  const first = await request.server.node.group('main')?.proposals.outcome(idempotencyKey, { client });
  if (Object(first?.result).removed !== name) throw error;
  const detail = `an earlier request with this key removed the group ${name}; the new group with that name was not removed`;
  throw new PaxmeshError('group-not-found', detail, { outcome: 'committed' });
}

const groupRoutes: FastifyPluginAsync = async (app) => {
  const on = operations(app, 'Members');

  on('GET ', {
    id: 'getGroup',
    summary: 'Get the status of a group',
    answers: { 200: ['As this node sees it, or else one that hosts the group', 'GroupStatus'] },
    handler: (request) => {
      const status = withPoolAddresses(app, request.group.status());
      return { ...status, master: masterFor(request, status.master) };
    },
  });

  on('PATCH ', {
    id: 'updateGroup',
    summary: 'Move a group to other servers',
    description:
      'Returns once the new servers vote, or after half of `timeoutMs`. The group keeps working, and each old server votes until a new one has copied it.',
    body: GroupPatch,
    answers: { 200: ['It has moved, or is moving', 'GroupStatus'] },
    problems: [400, 404, 409, 412, 422, 503, 504],
    config: { staysHere: true, needsAllGroups: true },
    handler: async (request) => {
      const { group: name } = await statusOf(request);
      await app.node.groups.place(name, request.body.members, request.query);
      return app.node.hosts.untilMoved(name, request.query);
    },
  });

  on('DELETE ', {
    id: 'removeGroup',
    summary: 'Remove a group and its data from all nodes',
    description:
      'You cannot remove the group `main`, because it lists all others. If no majority of the group has heard of the removal, the answer is a 504 with the outcome `committed`, whose `servers` names those that have not. The name then stays taken until they have, or were removed from the cluster. If you repeat a successful removal with its idempotency key, the answer is a 404, and a new group with the same name is kept.',
    headers: RepeatableHeaders,
    query: Type.Object({
      confirm: Type.Optional(Type.String({ description: 'Repeat the name of the group' })),
      ...TimeoutQuery.properties,
    }),
    answers: { 200: ['As it was', 'GroupStatus'] },
    problems: [400, 404, 422, 503, 504],
    config: { staysHere: true },
    handler: async (request) => {
      const { group: name } = request.params;
      const status = await statusOf(request);
      if (request.query.confirm !== name) {
        throw invalidRequest(`this deletes all data of the group ${name}; add ?confirm=${name}`);
      }
      await app.node.groups.remove(name, repeatable(request)).catch((error) => explainRepeat(error, request, name));
      return status;
    },
  });
};

export default groupRoutes;
