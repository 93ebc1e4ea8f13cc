// Requests that other nodes (plugins/elsewhere.ts) or other processes of a pool (src/node/pool) have passed on to this one.
import type { IncomingMessage } from 'node:http';
import type { FastifyRequest } from 'fastify';
import type { NodeId } from '../core/ids.js';
import { withoutSelfFlag } from '../engine/fleet/group-hosts.js';
import type { MasterView } from '../engine/views.js';
import type { TokenRole } from './access.js';

/** What the other node says about a request. It isn't in a header, so no client can forge it. */
export interface PassedOn {
  /**
   * The caller, if only that node might know its token. Null for tokens in `main`, which this node checks again, so that it
   * ends their feeds when they're removed.
   */
  readonly caller: { readonly name: string | undefined; readonly role: TokenRole } | null;
  /** What that node has applied in `main`. */
  readonly applied: number;
  /** How many nodes have passed it on. */
  readonly hops: number;
  /** Those of them that can die without the caller, which excludes a node that is embedded in the caller's process. */
  readonly relays: readonly NodeId[];
  readonly mayWrite: boolean;
}

/** By the connection of the request. */
export const passedOn = new WeakMap<object, PassedOn>();

/** Counts how often the processes of a pool have passed a request on. */
export const HOPS_HEADER = 'paxmesh-hops';

/** Returns whether the connection of this request isn't the client's. A client that forges the header only loses rights. */
export function wasPassedOn({ socket, headers }: IncomingMessage): boolean {
  return passedOn.has(socket) || headers[HOPS_HEADER] !== undefined;
}

/** Returns the master as the node sees it that the client has asked. */
export function masterFor({ raw }: FastifyRequest, master: MasterView): MasterView {
  return passedOn.has(raw.socket) ? withoutSelfFlag(master) : master;
}
