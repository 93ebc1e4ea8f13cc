// How the routes of features reach their machines. They take the headers and parameters of
// POST proposals.
import type { FastifyReply, FastifyRequest } from 'fastify';
import { PaxmeshError } from '../engine/errors.js';
import type { ProposeOptions } from '../engine/group/proposals/proposals.js';
import type { ReadOptions } from '../engine/group/reads/machine-queries.js';
import type { Committed } from '../engine/views.js';
import type { Draft } from '../state/state-machine.js';
import { digestOf } from '../state/system/idempotency-keys.js';
import { commandIn, proposeOptions } from './schemas/proposal.js';

const LONG_BYTES = 1024 * 1024;

/** What is not in the request. */
interface ProposeMore extends Pick<ProposeOptions, 'waitMs'> {
  /** Null for none. Default: that of the request. */
  readonly idempotencyKey?: string | null | undefined;
  /** The command without the fields that the route looked up. Retries are compared by this, because a lookup can change. */
  readonly identity?: string;
}

export function idempotencyKeyOf({ raw }: FastifyRequest): string | undefined {
  return raw.headers['idempotency-key'] as string | undefined;
}

/** Text and bytes are JSON. */
export async function proposeTo(
  machine: string,
  given: string | Buffer | Draft,
  request: FastifyRequest,
  reply: FastifyReply,
  { waitMs, identity, idempotencyKey = idempotencyKeyOf(request) }: ProposeMore = {},
): Promise<Committed> {
  const json = typeof given === 'string' ? Buffer.from(given) : given;
  const draft: Draft = 'encoding' in json ? json : { encoding: 'json', bytes: json };
  let command = commandIn(request, machine, draft, idempotencyKey ?? undefined);
  if (identity !== undefined) {
    const digest = digestOf({ ...command, ifMaster: command.ifMaster ?? null, bytes: Buffer.from(identity) });
    command = { ...command, digest };
  }
  // Parsing a large body takes as long as validating it did, so other work gets a turn first.
  if (draft.bytes.length > LONG_BYTES) await request.server.node.budget.next();
  const committed = await request.group.proposals
    .submit(command, { ...proposeOptions(request), waitMs })
    .catch(explainRefusal);
  if (committed.replayed) reply.header('idempotency-replayed', 'true');
  return committed;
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
  const options = request.query as ReadOptions;
  const { answer, instanceId, read } = await request.group.machines.query(machine, query, options);
  reply.header('paxmesh-read', read).header('paxmesh-instance', instanceId);
  return answer;
}

/** The same for one thing. Throws key-not-found with this detail when there is none. */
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
