import { TOKENS } from '../../state/format/batch.js';
import { jsonDraft } from '../../state/state-machine.js';
import { ON_ALL_SERVERS } from '../../state/system/groups.js';
import type { StoredToken, TokensCommand } from '../../state/system/tokens.js';
import type { Removals } from '../fleet/removals.js';
import type { Group } from '../group/group.js';
import type { RequestContext } from '../request-context.js';
import type { Committed } from '../views.js';

/** The tokens that were made while the cluster runs. They are part of the state of group `main`. */
export class Tokens {
  readonly #main: Group;
  readonly #removals: Removals;

  constructor(main: Group, removals: Removals) {
    this.#removals = removals;
    this.#main = main;
  }

  get list(): readonly StoredToken[] {
    return this.#main.replicated.tokens.list;
  }

  /** `digest`: SHA-256 of the token in hexadecimal digits. */
  find(digest: string): StoredToken | undefined {
    return this.#main.replicated.tokens.find(digest);
  }

  /** Throws store-unavailable if a token may have been removed without this node knowing. */
  mustBeCurrent(): void {
    const { health } = this.#main;
    if (health.isStoreAway) throw health.staleness();
  }

  /**
   * Throws group-not-found. Returns false if an earlier request with the same idempotency key has already created a
   * token.
   */
  async add(token: StoredToken, context: RequestContext): Promise<boolean> {
    const { replayed } = await this.#propose({ op: 'add', ...token }, context);
    // This node may have proposed the command twice, and have missed the first answer.
    return !replayed || this.find(token.digest) !== undefined;
  }

  /** Resolves when a majority of each group that the token reaches has heard of it. Throws key-not-found; see also Removals.confirm. */
  async remove(name: string, context: RequestContext): Promise<void> {
    const { instanceId, result } = await this.#propose({ op: 'remove', name }, context);
    const { group } = result as Pick<StoredToken, 'group'>;
    const { added } = this.#main.replicated.groups.list;
    const reached = added.filter((each) => group === null || each.name === group);
    await this.#removals.confirm(`the token ${name}`, instanceId, [ON_ALL_SERVERS, ...reached], context);
  }

  #propose(command: TokensCommand, context: RequestContext): Promise<Committed> {
    return this.#main.proposals.submitSystem(TOKENS, jsonDraft(command), context);
  }
}
