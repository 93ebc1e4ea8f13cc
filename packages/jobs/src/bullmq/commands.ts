// Sends commands in batches: while one batch is sent, the next one collects commands. Every batch costs a commit.
import { PaxmeshError } from '@paxmesh/client';

interface Command {
  readonly json: string;
  readonly resolve: (result: never) => void;
  readonly reject: (error: unknown) => void;
}

/** Saved at load, because an app's tests may replace the global one. */
const { setImmediate } = globalThis;
/** Size limit for a batch. A larger command is sent separately, so that only it fails if it is too large. */
const CHARACTERS_MAX = 256 * 1024;
const COMMANDS_MAX = 1000;

export class Commands {
  /** Sends a list of commands and returns the result of each. */
  readonly #send: (json: string) => Promise<readonly unknown[]>;
  #waiting: Command[] = [];
  /** Resolves when no command is waiting for its result. Undefined if none is. */
  answered: Promise<void> | undefined;

  constructor(send: (json: string) => Promise<readonly unknown[]>) {
    this.#send = send;
  }

  do<Result>(json: string): Promise<Result> {
    return new Promise((resolve, reject) => {
      this.#waiting.push({ json, resolve, reject });
      this.answered ??= this.#sendAll();
    });
  }

  async #sendAll(): Promise<void> {
    while (this.#waiting.length > 0) {
      // Callers that were just answered may send their next command in this turn of the event loop.
      await new Promise<void>((resolve) => void setImmediate(resolve));
      await this.#sendTogether(this.#take());
    }
    this.answered = undefined;
  }

  #take(): Command[] {
    let characters = 0;
    const isTooMuch = ({ json }: Command, index: number): boolean => {
      characters += json.length;
      return index === COMMANDS_MAX || (index > 0 && characters > CHARACTERS_MAX);
    };
    const end = this.#waiting.findIndex(isTooMuch);
    return this.#waiting.splice(0, end < 0 ? this.#waiting.length : end);
  }

  async #sendTogether(commands: readonly Command[]): Promise<void> {
    const behind = this.#waiting.length;
    try {
      const results = await this.#send(`[${commands.map(({ json }) => json).join()}]`);
      // If they take long, the node runs the first ones only.
      this.#waiting = [...commands.slice(results.length), ...this.#waiting];
      for (const [index, result] of results.entries()) {
        const { resolve, reject } = commands[index] as Command;
        if (isRejected(result)) reject(new PaxmeshError('command-rejected', result.rejected));
        else resolve(result as never);
      }
    } catch (error) {
      for (const { reject } of commands) reject(error);
      // During an outage, the commands behind these have waited just as long.
      if (!(error instanceof PaxmeshError && error.retryable)) return;
      for (const { reject } of this.#waiting.splice(0, behind)) reject(error.withOutcome('none'));
    }
  }
}

function isRejected(result: unknown): result is { readonly rejected: string } {
  return typeof result === 'object' && result !== null && 'rejected' in result;
}
