// `$tokens`: the access tokens that were created while the cluster runs. Only those in group `main` are used. The state has just
// their SHA-256 hashes, which is enough because tokens are long and random.
import { commands, matching, oneOf, orNull } from '../../base/checks.js';
import { TOKENS } from '../format/batch.js';
import type { Applied } from '../state-machine.js';
import { MAIN } from './groups.js';
import { SystemMachine, shortText } from './system-machine.js';

export interface StoredToken {
  readonly name: string;
  readonly role: 'read' | 'write' | 'admin';
  /** The only group that it can access, or null for all groups. */
  readonly group: string | null;
  /** SHA-256 in hexadecimal digits. */
  readonly digest: string;
}

export type TokensCommand =
  | ({ readonly op: 'add' } & StoredToken)
  | { readonly op: 'remove'; readonly name: string }
  /** Leaves one token with this name: a new one with `digest`, or else the newest. */
  | { readonly op: 'replace'; readonly name: string; readonly digest: string | null };

const TOKENS_MAX = 10_000;
const DIGEST = matching(/^[0-9a-f]{64}$/);
const COMMANDS = commands({
  add: { name: shortText, role: oneOf(['read', 'write', 'admin']), group: orNull(shortText), digest: DIGEST },
  remove: { name: shortText },
  replace: { name: shortText, digest: orNull(DIGEST) },
});

/**
 * Returns whether a token that has written to `group` can reach all groups. An unknown name is either in the settings of other nodes,
 * or its token was removed, and may have been a tenant's. So it only counts in `main`, for which tenants get no tokens.
 */
export function reachesAll(
  name: string,
  group: string,
  stored: readonly StoredToken[],
  configured: readonly Pick<StoredToken, 'name'>[] = [],
): boolean {
  const token = stored.find((each) => each.name === name);
  if (token !== undefined) return token.group === null;
  return group === MAIN || configured.some((each) => each.name === name);
}

export class TokensMachine extends SystemMachine<readonly StoredToken[], TokensCommand> {
  readonly name = TOKENS;
  /** The list from which `#byDigest` was built. */
  #indexedList: readonly StoredToken[] = [];
  #byDigest = new Map<string, StoredToken>();

  readonly #hasGroup: (name: string) => boolean;

  constructor(hasGroup: (name: string) => boolean) {
    super([], COMMANDS);
    this.#hasGroup = hasGroup;
  }

  get list(): readonly StoredToken[] {
    return this.row;
  }

  find(digest: string): StoredToken | undefined {
    if (this.#indexedList !== this.row) {
      this.#indexedList = this.row;
      this.#byDigest = new Map(this.row.map((token) => [token.digest, token]));
    }
    return this.#byDigest.get(digest);
  }

  /** Removes the tokens of a removed group, because a new group with the same name may have another owner. */
  groupRemoved(name: string): void {
    this.row = this.row.filter(({ group }) => group !== name);
  }

  protected change(command: TokensCommand): Applied {
    const { name } = command;
    if (command.op !== 'add') {
      const newest = this.row.findLast((token) => token.name === name);
      if (newest === undefined) return { rejected: `there is no token ${name}`, code: 'key-not-found' };
      const { role, group } = newest;
      this.row = this.row.filter((token) => token.name !== name);
      if (command.op === 'remove') return { result: { group } };
      this.row = [...this.row, { ...newest, digest: command.digest ?? newest.digest }];
      return { result: { role, group } };
    }
    if (this.row.length === TOKENS_MAX)
      return { rejected: `the cluster already has ${TOKENS_MAX} tokens; remove one first`, code: 'overloaded' };
    const { role, group, digest } = command;
    if (group !== null && !this.#hasGroup(group))
      return { rejected: `there is no group ${group}`, code: 'group-not-found' };
    // A name can have several tokens, so that one can be rotated, but they must all have the same rights.
    const other = this.row.find((token) => token.name === name && (token.role !== role || token.group !== group));
    if (other !== undefined) {
      const scope = other.group === null ? 'all groups' : `the group ${other.group}`;
      return { rejected: `${name} has the role ${other.role} for ${scope}; remove it first, or choose another name` };
    }
    this.row = [...this.row, { name, role, group, digest }];
    return { result: { name, role, group } };
  }
}
