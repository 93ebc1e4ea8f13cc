// Removes what was deleted from the files of this node.
import type { FastifyPluginAsync } from 'fastify';
import { operations } from '../../src/http/operations.js';
import { Type } from '../../src/http/schemas/type.js';

const compactionRoutes: FastifyPluginAsync = async (app) => {
  operations(app, 'Checkpoints')('POST /compaction', {
    id: 'compact',
    summary: 'Remove trimmed values and removed groups from the files of this node',
    description:
      'Copies the whole kept log to new files, and responds when the old ones are deleted, which can take long. Clients can keep writing. `timeoutMs` only limits the wait for a majority of `main`. If a file has to stay, because a kept record in it cannot be read or there is no space for the copy, the response is 503 and names it. Responds with 422 if the store does not support compaction.',
    config: { role: 'admin' },
    answers: { 200: ['Done', { 'application/json': Type.Object({ node: Type.String() }) }] },
    problems: [400, 422, 503, 504],
    handler: async ({ context, socket }) => {
      // The connection is silent until the store is done. An injected request has none.
      socket.setTimeout?.(0);
      await app.node.compact(context);
      return { node: app.node.id };
    },
  });
};

export default compactionRoutes;
