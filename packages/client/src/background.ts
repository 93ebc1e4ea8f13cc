import { isPaxmeshError } from './errors.js';
import { afterTurn, warn } from './platform.js';

/**
 * The promise of background work, which can ask whether the app awaits it. If it doesn't, Node.js would end the process
 * when the call is refused, so this prints the error instead.
 */
export class Background<Result> extends Promise<Result> {
  #isAwaited = false;

  constructor(what: string, work: (isAwaited: () => Promise<boolean>) => Promise<Result>) {
    let settle = (_: Promise<Result>): void => undefined;
    super((resolve) => {
      settle = resolve;
    });
    settle(work(() => this.#findOut()));
    super.then(undefined, async (error) => {
      if (await this.#findOut()) return;
      if (!isPaxmeshError(error)) throw error;
      warn(`${what} has ended: ${error.message}`);
    });
  }

  async #findOut(): Promise<boolean> {
    // Node.js waits this long before it reports a rejection as unhandled.
    if (!this.#isAwaited) await new Promise<void>((resolve) => afterTurn(resolve));
    return this.#isAwaited;
  }

  static override get [Symbol.species](): PromiseConstructor {
    return Promise;
  }

  // biome-ignore lint/suspicious/noThenProperty: this shows that a caller awaits it.
  override then<A = Result, B = never>(
    resolved?: ((result: Result) => A | PromiseLike<A>) | null,
    rejected?: ((reason: unknown) => B | PromiseLike<B>) | null,
  ): Promise<A | B> {
    this.#isAwaited = true;
    return super.then(resolved, rejected);
  }
}
