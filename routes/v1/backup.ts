// Backs up all groups as one stream, which can be larger than the memory. If it fails, the connection breaks, so that the
// file does not look complete.
import { Readable } from 'node:stream';
import type { FastifyPluginAsync } from 'fastify';
import { whenClosed } from '../../src/http/http-socket.js';
import { operations } from '../../src/http/operations.js';
import { PaxmeshError } from '../../src/http/schemas/problem.js';
import { Type } from '../../src/http/schemas/type.js';

const BYTES = 'application/octet-stream';
const content = { [BYTES]: Type.Unsafe({ type: 'string', format: 'binary' }) };

const backupRoutes: FastifyPluginAsync = async (app) => {
  const on = operations(app, 'Checkpoints');
  let isBusy = false;

  on('GET /backup', {
    id: 'backup',
    summary: 'Back up all groups',
    description:
      'Contains the state with every write acknowledged before the call, and the kept log of groups with values. Each group needs a majority of its nodes, and an error names those without one. An incomplete stream cannot be restored. A node sends one backup at a time.',
    config: { role: 'admin' },
    query: Type.Object({
      partial: Type.Optional(
        Type.Boolean({ default: false, description: 'Leave out the groups that cannot be saved, except `main`' }),
      ),
    }),
    answers: { 200: ['The file for `paxmesh restore`', content] },
    problems: [400, 409, 422, 503],
    handler: async ({ query }, reply) => {
      if (isBusy) throw new PaxmeshError('overloaded', 'another backup is already running on this node');
      isBusy = true;
      const ended = new AbortController();
      whenClosed(reply.raw, () => {
        ended.abort();
        isBusy = false;
      });
      const stream = Readable.from(await app.node.backup({ isPartial: query.partial, signal: ended.signal }), {
        objectMode: false,
      });
      stream.once('error', (error) => app.log.error({ err: error }, 'sending a backup failed'));
      return reply.header('content-type', BYTES).header('cache-control', 'no-store').send(stream);
    },
  });
};

export default backupRoutes;
