// The settings name members only for a new cluster. Later the membership counts, so a difference is worth a warning.

import type { MembersView } from '../engine/views.js';
import type { Config } from './config/config.js';

type Settings = Pick<Config, 'node' | 'urlAdvertised' | 'members'>;

/** Returns one sentence for each difference between the settings and the membership of a group. */
export function memberDifferences({ node, urlAdvertised, members }: Settings, known: MembersView): readonly string[] {
  if (known.gid === null) return [];
  const configured = new Map([...members.map(({ id, url }) => [id, url] as const), [node, urlAdvertised]]);
  return [...configured].flatMap(([id, url]) => {
    const member = known.members.find((each) => each.id === id);
    if (member === undefined) {
      return id === node
        ? []
        : [
            `PAXMESH_MEMBERS names ${id}, which is not a member; if it has stopped, start it; otherwise remove it from the settings, or add it with: paxmesh members add ${id} ${url}`,
          ];
    }
    if (member.url === url) return [];
    return [
      `the settings have ${id} at ${url}, the membership has it at ${member.url}; if it has moved, run: paxmesh members set ${id} ${url}`,
    ];
  });
}

/**
 * Returns whether this node's address has changed, and the node can safely update the membership itself. It must not be a copy of
 * a node that still runs at the old address. That's assumed if it's the only member, or if it has another member's address, as
 * when all nodes restart and swap addresses.
 */
export function hasMoved({ node, urlAdvertised }: Settings, { gid, members }: MembersView): boolean {
  const member = members.find(({ id }) => id === node);
  if (gid === null || member === undefined || member.url === urlAdvertised) return false;
  return members.length === 1 || members.some(({ url }) => url === urlAdvertised);
}
