// Decides whether a write that Redis has answered would survive a power cut. Its commands travel in the same packet as the write, so
// they run right after it, and cost no round trip.
//
// Neither the settings nor WAITAOF are enough alone:
//
//                                                   the settings   WAITAOF
//     Redis 8 with io-threads answers early         look right     waits
//     appendonly was just turned on: no file yet    look right     waits
//     Valkey 9 with weaker settings                 show it        answers early
//
// So a write needs both. Redis 7.0 has no WAITAOF, and a user may lack the right to it. There, durability.ts refuses io-threads, and
// this file refuses writes during a rewrite that might be creating the file: until that one ends, a restart would load an older
// file, or none. INFO shows it like a routine rewrite, which is safe. But only CONFIG SET or a change of role can start it, so a
// rewrite is routine if neither has happened since this process last saw the server without one.
import { performance } from 'node:perf_hooks';
import { StoreUnusable } from '../../engine/errors.js';
import type { RedisConnection } from './connection.js';
import { type Durability, readRun, readSettings, unsafeServer, unsafeSettings } from './durability.js';

/** How often a server without WAITAOF is asked whether it was reconfigured. */
const HISTORY_MS = 1000;
/** The statistics of the commands that change settings, or reset these statistics. */
const CONFIG_CALLS = /^cmdstat_config\|(?:set|resetstat):.*/gm;
const REWRITING = /aof_rewrite_(?:in_progress|scheduled):1/;
const NO_FILE: ReadonlyMap<string, string> = new Map([['appendonly', 'no']]);

export class WriteCheck {
  /** The server in messages. */
  readonly #label: string;
  /** What the last opening has found, or null if writes aren't checked. */
  #durability: Durability | null = null;
  /** The result of `readHistory` when the server last had a complete file. */
  #history: string | null = null;
  #historyAt = Number.NEGATIVE_INFINITY;

  constructor(label: string) {
    this.#label = label;
  }

  get fileIsMissing(): string {
    return `Redis at ${this.#label} might not have a complete append-only file until it has finished rewriting it`;
  }

  /** Must be called at each opening, because the server can be another one. Throws StoreUnusable. */
  expect(durability: Durability): void {
    // The operator's declaration was made for a server with a file.
    if (this.#durability?.hasFile && !durability.hasFile) throw unsafeServer(this.#label, unsafeSettings(NO_FILE));
    this.#durability = durability;
    this.#historyAt = Number.NEGATIVE_INFINITY;
  }

  /** Rejects unless all earlier writes of the connection are durable. Its commands are sent before this returns. */
  async confirm(connection: RedisConnection): Promise<void> {
    const [settings, isInFile] = await Promise.allSettled([this.#checkSettings(connection), this.isInFile(connection)]);
    // A wrong setting can make WAITAOF fail too, but only the first error says what to do.
    if (settings.status === 'rejected') throw settings.reason;
    if (isInFile.status === 'rejected') throw isInFile.reason;
    if (!isInFile.value) throw new StoreUnusable(`${this.fileIsMissing}: wait until that is done`);
  }

  /** Returns whether the connection's writes are in a file that Redis would load. It must have written something. */
  async isInFile(connection: RedisConnection, waitMs?: number): Promise<boolean> {
    if (this.#durability?.hasFile !== true) return true;
    if (this.#durability.offersWaitAof) return connection.waitForSync(waitMs);
    const now = performance.now();
    // The history is read first, so that it can't include a change that the second answer doesn't show yet.
    const [history, persistence] = await Promise.all([
      now - this.#historyAt < HISTORY_MS ? null : readHistory(connection),
      connection.text('INFO', 'persistence').then(String),
    ]);
    if (!persistence.includes('aof_enabled:1')) throw unsafeServer(this.#label, unsafeSettings(NO_FILE));
    if (REWRITING.test(persistence)) return (await readHistory(connection)) === this.#history;
    if (history !== null) [this.#history, this.#historyAt] = [history, now];
    return true;
  }

  /** CONFIG SET can change the settings at any time. */
  async #checkSettings(connection: RedisConnection): Promise<void> {
    if (this.#durability?.readsSettings !== true) return;
    const settings = await readSettings(connection);
    if (settings.size === 0) throw new Error(`Redis at ${this.#label} no longer shows its settings`);
    const problems = unsafeSettings(settings);
    if (problems.length > 0) throw unsafeServer(this.#label, problems);
  }
}

/** Returns a text that changes whenever the server is reconfigured, restarted or promoted. */
async function readHistory(connection: RedisConnection): Promise<string> {
  const [run, calls] = await Promise.all([readRun(connection), connection.text('INFO', 'commandstats')]);
  return [run, ...(String(calls).match(CONFIG_CALLS) ?? []).sort()].join();
}
