// In a pool, the log only gets the address of a new process when its node is ready. Until then, it has that of the former process,
// or a placeholder, so answers take the addresses from the claims.
import type { FastifyInstance } from 'fastify';
import type { MemberView } from '../engine/views.js';

declare module 'fastify' {
  interface FastifyInstance {
    /** Undefined outside a pool. `addressOf` returns null while no process has the node. */
    pool: { addressOf(node: string): string | null } | undefined;
  }
}

type Addressed = Pick<MemberView, 'id' | 'url'>;

export function withPoolAddress<Node extends Addressed>({ pool }: FastifyInstance, node: Node): Node {
  return { ...node, url: pool?.addressOf(node.id) ?? node.url };
}

export function withPoolAddresses<View extends { readonly members: readonly Addressed[] }>(
  app: FastifyInstance,
  view: View,
): View {
  return { ...view, members: view.members.map((member) => withPoolAddress(app, member)) };
}
