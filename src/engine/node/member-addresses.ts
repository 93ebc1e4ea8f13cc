// Knows where each member is. The settings of a node can name new addresses when the members have moved, and the log
// names them after `paxmesh members set`. The newer one counts, so a copy with other settings leaves the original alone.
import type { NodeId } from '../../core/ids.js';
import type { PeerAddress } from '../ports.js';

export const ADDRESSES_VARIABLE = 'addresses';

interface Known {
  /** The address in the log. */
  readonly logged: string;
  /** The address in the settings when the log got its own. */
  readonly configured: string | null;
}

export class MemberAddresses {
  readonly #configured: ReadonlyMap<NodeId, string>;
  #known: Readonly<Record<NodeId, Known>> = {};

  constructor(configured: readonly PeerAddress[]) {
    this.#configured = new Map(configured.map(({ id, url }) => [id, url]));
  }

  /** Must be called with the stored variable before `update`. */
  load(json: string | undefined): void {
    if (json !== undefined) this.#known = (JSON.parse(json) as { members: Record<NodeId, Known> }).members;
  }

  /** Takes the members from the log. Returns what to store, or null if nothing has changed. */
  update(members: readonly PeerAddress[]): object | null {
    const isKnown = ({ id, url }: PeerAddress) => this.#known[id]?.logged === url;
    if (members.every(isKnown) && Object.keys(this.#known).length === members.length) return null;
    this.#known = Object.fromEntries(
      members.map((member) => {
        const { id, url } = member;
        return [
          id,
          (isKnown(member) && this.#known[id]) || { logged: url, configured: this.#configured.get(id) ?? null },
        ];
      }),
    );
    return { version: -1, members: this.#known };
  }

  /** `url`: the address in the log. */
  of({ id, url }: PeerAddress): string {
    const configured = this.#configured.get(id);
    const known = this.#known[id];
    const isNewer = known?.logged === url && configured !== known.configured;
    return isNewer ? (configured ?? url) : url;
  }
}
