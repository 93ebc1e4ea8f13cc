// Shows how values are agreed on, for the dashboard.
import { setTimeout as pause } from 'node:timers/promises';
import type { FastifyPluginAsync } from 'fastify';
import type { NodeApi } from '../../../../src/engine/api.js';
import { operations } from '../../../../src/http/operations.js';
import { EVENTS } from '../../../../src/http/schemas/answers.js';
import { type Frame, frameOf } from '../../../../src/http/schemas/feed.js';

const POLL_MS = 200;

const traceRoutes: FastifyPluginAsync = async (app) => {
  operations(app, 'Node')('GET /trace', {
    id: 'trace',
    summary: 'Watch how values are agreed on',
    description:
      'Server-Sent Events from all nodes: when each value arrived, was proposed, got its votes, was chosen and was applied. Under load, only a sample.',
    config: { role: 'admin' },
    answers: { 200: ['Lists of rounds, five per second', EVENTS] },
    handler: ({ group }, reply) => app.feed.events((closing) => traceFrames(app.node, group.name, closing), reply),
  });
};

export default traceRoutes;

async function* traceFrames(node: NodeApi, group: string, signal: AbortSignal): AsyncGenerator<Frame, void> {
  const known = new Map<string, number>();
  while (!signal.aborted) {
    const rounds = await node.cluster.rounds(group, known);
    yield frameOf(JSON.stringify(rounds));
    await pause(POLL_MS, undefined, { signal }).catch(() => undefined);
  }
}
