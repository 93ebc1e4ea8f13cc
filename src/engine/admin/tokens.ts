import { isDeepStrictEqual } from 'node:util';
import { TOKENS } from '../../state/format/batch.js';
import { jsonDraft } from '../../state/state-machine.js';
import type { StoredToken, TokensCommand } from '../../state/system/tokens.js';
import { PaxmeshError } from '../errors.js';
import type { Removals } from '../fleet/removals.js';
import type { Group } from '../group/group.js';
import type { Committed, RepeatableOptions } from '../views.js';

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
  async add(token: StoredToken, options: RepeatableOptions = {}): Promise<boolean> {
    try {
      await this.#propose({ op: 'add', ...token }, options);
      return true;
    } catch (error) {
      const { idempotencyKey } = options;
      const isReused = error instanceof PaxmeshError && error.code === 'idempotency-key-reused';
      if (!isReused || idempotencyKey === undefined) throw error;
      // Each attempt has a different digest, so a repeated request looks like another command.
      const { digest: _, ...described } = token;
      const first = await this.#main.proposals.outcome(idempotencyKey, options);
      if (!isDeepStrictEqual(first.result, described)) throw error;
      return false;
    }
  }

  /** Resolves when a majority of each group that the token reaches has heard of it. Throws key-not-found; see also Removals.confirm. */
  async remove(name: string, options: RepeatableOptions = {}): Promise<void> {
    const { instanceId, result } = await this.#propose({ op: 'remove', name }, options);
    const { group } = result as Pick<StoredToken, 'group'>;
    const { added } = this.#main.replicated.groups.list;
    const reached = added.filter((each) => group === null || each.name === group);
    const main = { places: null, movesFrom: [] };
    await this.#removals.confirm(`the token ${name}`, instanceId, [main, ...reached], options.timeoutMs);
  }

  #propose(command: TokensCommand, { timeoutMs, idempotencyKey, client }: RepeatableOptions): Promise<Committed> {
    return this.#main.proposals.submitSystem(TOKENS, { ...jsonDraft(command), idempotencyKey }, timeoutMs, client);
  }
}
