// This node, and the whole cluster.
import type { FastifyPluginAsync } from 'fastify';
import { operations } from '../../src/http/operations.js';
import { withPoolAddress, withPoolAddresses } from '../../src/http/pool-addresses.js';

const nodeRoutes: FastifyPluginAsync = async (app) => {
  const on = operations(app, 'Node');

  on('GET /node', {
    id: 'getNode',
    summary: 'Get this node',
    config: { showsOwnGroup: true },
    answers: { 200: ['Its name, address, store and groups', 'NodeStatus'] },
    handler: ({ ownGroup }) => {
      const status = app.node.status();
      return { ...status, groups: ownGroup === null ? status.groups : [ownGroup] };
    },
  });

  on('GET /cluster', {
    id: 'getCluster',
    summary: 'Get all nodes of the cluster',
    description: 'You can ask any node.',
    config: { showsOwnGroup: true },
    answers: { 200: ['Every node that is a member of a group', 'Cluster'] },
    handler: async ({ role, ownGroup }) => {
      const nodes = await app.node.cluster.nodes();
      const { hosts } = app.node;
      const isShown = (group: string) => ownGroup === null || group === ownGroup;
      const reported = new Set(nodes.flatMap(({ groups }) => groups.map(({ group }) => group)));
      const silent = hosts.names.filter((name) => isShown(name) && !reported.has(name) && hosts.isElsewhere(name));
      return {
        role,
        nodes: nodes.map((node) => ({
          ...withPoolAddress(app, node),
          groups: node.groups.filter(({ group }) => isShown(group)).map((report) => withPoolAddresses(app, report)),
        })),
        unreachableGroups: silent.map((name) => hosts.placeholderStatus(name)),
      };
    },
  });
};

export default nodeRoutes;
