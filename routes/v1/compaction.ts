// Removes what was deleted from the files of this node.
import type { FastifyPluginAsync } from 'fastify';
import { operations } from '../../src/http/operations.js';
import { Type } from '../../src/http/schemas/type.js';

const Remaining = Type.Array(Type.Object({ group: Type.String(), instanceId: Type.Integer(), detail: Type.String() }), {
  description:
    'Present if the retention of any group still keeps deleted values of streams. `instanceId` is the last deletion or truncation, and `detail` says when to compact again',
});
const Compacted = Type.Object({ node: Type.String(), remaining: Type.Optional(Remaining) });

const compactionRoutes: FastifyPluginAsync = async (app) => {
  operations(app, 'Checkpoints')('POST /compaction', {
    id: 'compact',
    summary: 'Remove trimmed values and removed groups from the files of this node',
    description:
      'Drops deleted values of streams that are beyond the limits of the retention, copies the whole kept log to new files, and responds when the old ones are deleted, which can take long. Clients can keep writing. `timeoutMs` only limits the wait for a majority of `main`. If a file has to stay, because a kept record in it cannot be read or there is no space for the copy, the response is 503 and names it. If groups cannot drop their deleted values, the rest is still compacted, and the 503 has a line for each reason. Responds with 422 if the store does not support compaction.',
    config: { role: 'admin' },
    answers: { 200: ['Done', { 'application/json': Compacted }] },
    problems: [400, 422, 503, 504],
    handler: async ({ context, socket }) => {
      // The connection is silent until the store is done. An injected request has none.
      socket.setTimeout?.(0);
      const remaining = await app.node.compact(context);
      return { node: app.node.id, ...(remaining.length > 0 && { remaining }) };
    },
  });
};

export default compactionRoutes;
