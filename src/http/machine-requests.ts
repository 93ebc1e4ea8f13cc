// How the routes of features reach their machines. They take the headers and parameters of
// POST proposals.
import type { FastifyReply, FastifyRequest } from 'fastify';
import { PaxmeshError } from '../engine/errors.js';
import type { NewCommand, ProposeOptions } from '../engine/group/proposals/proposals.js';
import type { ReadOptions } from '../engine/group/reads/machine-queries.js';
import type { Committed } from '../engine/views.js';
import type { Draft } from '../state/state-machine.js';
import { commandIn, proposeOptions } from './schemas/proposal.js';

const LONG_BYTES = 1024 * 1024;

/** Options that the route supplies, in addition to those in the request. */
type ProposeMore = Pick<ProposeOptions, 'waitMs' | 'isSystem'> & Pick<NewCommand, 'idempotencyKey' | 'digest'>;

/** Proposes the command of a request, with its deadline and its idempotency key. */
export async function proposeTo(
  machine: string,
  json: string | Buffer,
  request: FastifyRequest,
  more?: ProposeMore,
): Promise<Committed> {
  const draft: Draft = { encoding: 'json', bytes: typeof json === 'string' ? Buffer.from(json) : json };
  let command = commandIn(request, machine, draft);
  if (more !== undefined)
    command = { ...command, idempotencyKey: command.idempotencyKey ?? more.idempotencyKey, digest: more.digest };
  // Parsing a large body takes as long as validating it did, so other work gets a turn first.
  if (draft.bytes.length > LONG_BYTES) await request.server.node.budget.next();
  const committed = await request.group.proposals
    .submit(command, { ...proposeOptions(request), waitMs: more?.waitMs, ...(more?.isSystem && { isSystem: true }) })
    .catch(explainRefusal);
  if (committed.replayed) request.context.idempotency?.replayed();
  return committed;
}

/**
 * Like `proposeTo`, for a command that `compute` derives from the current state. A retry with the same idempotency key gets the
 * first answer, even if `compute` would now return another command or fail.
 */
export function proposeComputed(
  machine: string,
  compute: () => Promise<string>,
  request: FastifyRequest,
): Promise<Committed> {
  const { group, context } = request;
  return group.proposals.once(context, async () => {
    return proposeTo(machine, await compute(), request, { digest: context.idempotency?.digest });
  });
}

/** Returns the freshness that a read has asked for, with its deadline. */
export function readOptions({ query, context: { deadline } }: FastifyRequest): ReadOptions {
  const { read, minInstance } = query as ReadOptions;
  return { read, minInstance, deadline };
}

/** Returns the answer of a linearizable read, which is a step of a write. */
export async function lookUp(machine: string, query: unknown, { group, context }: FastifyRequest): Promise<unknown> {
  return (await group.machines.query(machine, query, { deadline: context.deadline })).answer;
}

/** Machines check a command before it is proposed, so a rejection without an instance id means a malformed body. */
function explainRefusal(error: unknown): never {
  const isMalformed =
    error instanceof PaxmeshError && error.code === 'command-rejected' && error.extensions['instanceId'] === undefined;
  throw isMalformed ? new PaxmeshError('invalid-request', error.message) : error;
}

/** Returns the answer of the machine. The headers tell how fresh it is. */
export async function ask(
  machine: string,
  query: unknown,
  request: FastifyRequest,
  reply: FastifyReply,
): Promise<unknown> {
  const { answer, instanceId, read } = await request.group.machines.query(machine, query, readOptions(request));
  reply.header('paxmesh-read', read).header('paxmesh-instance', instanceId);
  return answer;
}

/** Like `ask`, for a single item. Throws key-not-found with this detail if it doesn't exist. */
export async function find(
  machine: string,
  query: unknown,
  missing: string,
  request: FastifyRequest,
  reply: FastifyReply,
): Promise<unknown> {
  const found = await ask(machine, query, request, reply);
  if (found === null) throw new PaxmeshError('key-not-found', missing);
  return found;
}
