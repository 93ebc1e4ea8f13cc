// Requests that other nodes (plugins/elsewhere.ts) or other processes of a pool (src/node/pool) have passed on to this one.
import type { IncomingMessage } from 'node:http';
import type { FastifyRequest } from 'fastify';
import type { NodeId } from '../core/ids.js';
import { withoutSelfFlag } from '../engine/fleet/group-hosts.js';
import type { MasterView } from '../engine/views.js';
import type { TokenRole } from './access.js';

/** What the forwarding node says about a request. It isn't in a header, so no client can forge it. */
export interface PassedOn {
  /**
   * The caller, if its token might only be known to the forwarding node. Null for a token that is stored in `main`: this node
   * checks those itself, so that it can end a token's feeds when the token is removed.
   */
  readonly caller: { readonly name: string | undefined; readonly role: TokenRole } | null;
  /** The last instance of `main` that the forwarding node has applied. */
  readonly applied: number;
  /** How many nodes have passed it on. */
  readonly hops: number;
  /** The forwarding nodes that can crash while the caller lives on. That excludes a node embedded in the caller's process. */
  readonly relays: readonly NodeId[];
  readonly mayWrite: boolean;
}

/** Keyed by the request's socket. */
export const passedOn = new WeakMap<object, PassedOn>();

/** Counts how often the processes of a pool have passed a request on. */
export const HOPS_HEADER = 'paxmesh-hops';

/** Returns whether the connection of this request isn't the client's. A client that forges the header only loses rights. */
export function wasPassedOn({ socket, headers }: IncomingMessage): boolean {
  return passedOn.has(socket) || headers[HOPS_HEADER] !== undefined;
}

/** Returns the master view for this request. If another node passed the request on, `self` would describe the wrong node. */
export function masterFor({ raw }: FastifyRequest, master: MasterView): MasterView {
  return passedOn.has(raw.socket) ? withoutSelfFlag(master) : master;
}
