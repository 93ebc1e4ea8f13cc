// Many independent commands in one request. They share instances of the log, so each costs little.

import type { FastifyPluginAsync, FastifyRequest } from 'fastify';
import type { NewCommand } from '../../../../src/engine/group/proposals/proposals.js';
import { joined, lines } from '../../../../src/http/bodies.js';
import { executeCommands, linesIn } from '../../../../src/http/line-calls.js';
import { operations } from '../../../../src/http/operations.js';
import { batchBodyBytesMax, LINES_TYPE } from '../../../../src/http/schemas/batch.js';
import { receiveCommands } from '../../../../src/http/schemas/command-line.js';
import { Idempotency, ProposalQuery, proposeOptions, releaseIn } from '../../../../src/http/schemas/proposal.js';
import { Type } from '../../../../src/http/schemas/type.js';

const commandRoutes: FastifyPluginAsync = async (app) => {
  operations(app, 'Log')('POST /commands', {
    id: 'sendCommands',
    summary: 'Run many independent commands',
    description:
      'Each line is one command: `value`, and optionally `machine` (default `log`), `version`, `encoding`, `idempotencyKey`, `release`, `ifMaster` and `ifLock`, which mean the same as the headers of a single proposal. The response has a line for each command, in the same order. A command that fails does not affect the others. Once the response reaches 64 MiB, or what the node has memory for, the remaining commands are answered with `result-not-kept`, though they were applied.',
    query: ProposalQuery,
    headers: Type.Object(Idempotency),
    bodyLimit: batchBodyBytesMax(app.limits.valueBytesMax),
    body: { content: { [LINES_TYPE]: Type.String({ description: 'At most 10,000 lines' }) } },
    config: { role: 'write', isAboutKey: mayHaveKeys, receive: lines },
    answers: {
      200: [
        'For each line, its status and its result, or its status, code, outcome and detail',
        { [LINES_TYPE]: Type.String() },
      ],
    },
    problems: [400, 404, 409, 412, 413, 415, 422, 503, 504],
    handler: async (request, reply) => {
      const commands = await withKeys(await receiveCommands(linesIn(request), app), request);
      const answers = await executeCommands(request, commands, proposeOptions(request), reply.byteCounter());
      reply.header('content-type', LINES_TYPE);
      return joined(answers, app.node.budget);
    },
  });
};

/**
 * Commits the idempotency key of the whole request, and derives a key from it for each command that has none. A repeat then only applies
 * the commands that the first attempt didn't reach. The keys of clients have no spaces, so the derived ones can't collide with them.
 */
async function withKeys(
  commands: (NewCommand | Error)[],
  { group, context, raw }: FastifyRequest,
): Promise<typeof commands> {
  const { idempotency } = context;
  if (idempotency === undefined) return commands;
  await group.proposals.useKey(context, releaseIn(raw.headers));
  return commands.map((command, index) => {
    const needsKey = !(command instanceof Error) && command.idempotencyKey === undefined;
    return needsKey ? { ...command, idempotencyKey: `${idempotency.key} line ${index}` } : command;
  });
}

/**
 * Until the body is read, it might contain idempotency keys. But in a group that does not exist, no copy of them was
 * applied. A caller that hasn't passed the checks must not learn whether it exists.
 */
function mayHaveKeys({ server: { node }, params, body, checkedTokens }: FastifyRequest): boolean {
  if (checkedTokens === null) return true;
  const { group } = params as { readonly group: string };
  if (node.group(group) === undefined && node.groups.missing(group).code === 'group-not-found') return false;
  return !(body instanceof Buffer) || body.includes('"idempotencyKey"');
}

export default commandRoutes;
