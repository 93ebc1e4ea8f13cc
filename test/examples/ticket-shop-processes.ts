// Runs the three servers of examples/ticket-shop as real processes.
import assert from 'node:assert/strict';
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, mkdirSync, openSync } from 'node:fs';
import { join } from 'node:path';
import { watched } from '../children.js';
import { cleanEnvironment, eventually } from '../cluster/node-process.js';
import { scratchDirectory } from '../scratch.js';

export const IDS = ['a', 'b', 'c'];
export const TOKEN = 'only-for-this-demo-cluster';

const MAIN = join(import.meta.dirname, '../../examples/ticket-shop/main.js');

export class ShopProcesses {
  /** Has the stores, and a log for each server. */
  readonly directory = scratchDirectory();
  readonly urls: readonly string[];
  readonly #env: NodeJS.ProcessEnv;
  readonly #children = new Map<string, ChildProcess>();

  constructor(firstPort: number, mailUrl: string) {
    this.urls = IDS.map((_, index) => `http://127.0.0.1:${firstPort + index}`);
    const members = IDS.map((id, index) => `${id}=${this.urls[index]}`).join();
    this.#env = cleanEnvironment({ MEMBERS: members, MAIL_URL: mailUrl, TOKENS: `ops:admin:${TOKEN}` });
  }

  /** Resolves when all servers are ready. */
  async start(ids: readonly string[]): Promise<void> {
    for (const id of ids) {
      // Without this folder, a server refuses to start if the checkout has a shop's data.
      mkdirSync(join(this.directory, '.paxmesh/ticket-shop', id), { recursive: true });
      const log = openSync(join(this.directory, `${id}.log`), 'a');
      const options = { cwd: this.directory, env: this.#env };
      this.#children.set(id, watched(spawn(process.execPath, [MAIN, id], { ...options, stdio: ['ignore', log, log] })));
      closeSync(log);
    }
    for (const url of this.urls) {
      const isReady = async () => (await fetch(`${url}/readyz`).catch(() => null))?.ok === true;
      await eventually(`${url} is ready`, isReady);
    }
  }

  /** Returns the exit statuses. Fails if a server has already ended. */
  stop(ids: readonly string[], signal: NodeJS.Signals): Promise<(number | null)[]> {
    const stopOne = async (id: string) => {
      const child = this.#children.get(id);
      assert.ok(child?.kill(signal), `${id} has crashed; see ${this.directory}`);
      const [status] = await once(child as ChildProcess, 'exit');
      return status;
    };
    return Promise.all(ids.map(stopOne));
  }

  close(): void {
    for (const child of this.#children.values()) child.kill('SIGKILL');
  }
}
