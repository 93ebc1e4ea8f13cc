// Checkpoints of this node, and the retention of the group.
import type { FastifyPluginAsync } from 'fastify';
import { operations } from '../../../../src/http/operations.js';
import { RetentionPatch } from '../../../../src/http/schemas/checkpoint.js';

const checkpointRoutes: FastifyPluginAsync = async (app) => {
  const on = operations(app, 'Checkpoints');

  on('GET /checkpoints', {
    id: 'listCheckpoints',
    summary: 'List the checkpoints of this node',
    answers: { 200: ['Newest first', 'CheckpointList'] },
    handler: ({ group }) => ({ checkpoints: group.checkpoints.list() }),
  });

  on('POST /checkpoints', {
    id: 'takeCheckpoint',
    summary: 'Take a checkpoint on this node',
    description:
      'Nodes also do this automatically. Clients can keep writing. The request only has a time limit if you set `timeoutMs`, and the node finishes the checkpoint even after that. Answers 422 if a state machine does not support snapshots.',
    answers: { 201: ['Taken', 'Checkpoint'] },
    problems: [400, 404, 422, 503, 504],
    handler: ({ group, context, query }) =>
      group.checkpoints.take(query.timeoutMs === undefined ? { deadline: Number.POSITIVE_INFINITY } : context),
  });

  on('GET /retention', {
    id: 'getRetention',
    summary: 'Get how much of the log is kept',
    answers: { 200: ['As this node has applied it', 'Retention'] },
    handler: ({ group }) => group.checkpoints.retention,
  });

  on('PATCH /retention', {
    id: 'setRetention',
    summary: 'Set how much of the log is kept, or pause trimming',
    description:
      'Applies to all nodes. A node never trims beyond its newest checkpoint. Fields that you leave out keep their value.',
    body: RetentionPatch,
    answers: { 200: ['Set', 'Retention'] },
    handler: ({ group, body, context }) => group.checkpoints.setRetention(body, context),
  });
};

export default checkpointRoutes;
