import type { FastifyPluginAsync, FastifyRequest } from 'fastify';
import { operations } from '../../../../src/http/operations.js';
import { masterFor } from '../../../../src/http/passed-on.js';
import { withPoolAddresses } from '../../../../src/http/pool-addresses.js';
import { GroupPatch } from '../../../../src/http/schemas/group.js';
import { invalidRequest } from '../../../../src/http/schemas/problem.js';
import { Type } from '../../../../src/http/schemas/type.js';

/** These routes also work for groups that other nodes host, so the engine checks `gid` in place of `request.group`. */
function changeOptions({ context, query }: FastifyRequest) {
  return { ...context, gid: (query as { readonly gid?: string }).gid };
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
    handler: (request) => app.node.groups.place(request.params.group, request.body.members, changeOptions(request)),
  });

  on('DELETE ', {
    id: 'removeGroup',
    summary: 'Remove a group and its data from all nodes',
    description:
      'You cannot remove the group `main`, because it lists all others. If no majority of the group has heard of the removal, the answer is a 504 with the outcome `committed`, whose `servers` names those that have not. The name then stays taken until they have, or were removed from the cluster. If you repeat a successful removal with its idempotency key, the answer is a 404, and a new group with the same name is kept.',
    query: Type.Object({
      confirm: Type.Optional(Type.String({ description: 'Repeat the name of the group' })),
    }),
    answers: { 200: ['The group before its removal', 'GroupStatus'] },
    problems: [400, 404, 422, 503, 504],
    config: { staysHere: true },
    handler: async (request) => {
      const { group: name } = request.params;
      if (request.query.confirm === name) return app.node.groups.remove(name, changeOptions(request));
      if (!app.node.hosts.names.includes(name)) throw app.node.groups.missing(name);
      throw invalidRequest(`this deletes all data of the group ${name}; add ?confirm=${name}`);
    },
  });
};

export default groupRoutes;
