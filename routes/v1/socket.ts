// One WebSocket for all feeds and watches of a web page.
import type { FastifyPluginAsync } from 'fastify';
import { invalidRequest } from '../../src/http/schemas/problem.js';

const socketRoutes: FastifyPluginAsync = async (app) => {
  app.route({
    method: 'GET',
    url: '/socket',
    exposeHeadRoute: false,
    config: { showsOwnGroup: true },
    schema: { hide: true },
    handler: () => {
      throw invalidRequest('open this address as a WebSocket');
    },
    wsHandler: (socket, request) => app.feed.serveStreams(socket, request),
  });
};

export default socketRoutes;
