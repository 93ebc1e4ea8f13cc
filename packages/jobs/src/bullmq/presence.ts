// Shows other processes which workers this one has, for BullMQ's `getWorkers`. They are all in one key, which expires
// soon after the process ends.
import { randomUUID } from 'node:crypto';
import { hostname } from 'node:os';
import type { PaxmeshClient } from './client.js';

interface Worker {
  readonly name: string;
  /** Host and process id. */
  readonly addr: string;
  readonly since: number;
}

/** Saved at load, because an app's tests may replace the global ones. */
const { setInterval, clearInterval } = globalThis;
const PREFIX = 'bullmq/workers/';
const TTL_MS = 60_000;
const RENEWALS = 3;

export class Presence {
  readonly #client: () => Promise<PaxmeshClient>;
  /** Whether the node has stopped, or will soon. Then the key just expires. */
  readonly #isEnding: () => boolean;
  readonly #key = PREFIX + randomUUID();
  readonly #workers = new Map<object, Worker>();
  /** Keeps the writes in order, so that the last one includes all workers. */
  #written: Promise<unknown> = Promise.resolve();
  #timer: NodeJS.Timeout | undefined;

  constructor(client: () => Promise<PaxmeshClient>, isEnding: () => boolean) {
    this.#client = client;
    this.#isEnding = isEnding;
  }

  async add(worker: object, name: string): Promise<void> {
    this.#workers.set(worker, { name, addr: `${hostname()}:${process.pid}`, since: Date.now() });
    this.#timer ??= setInterval(() => void this.#write(), TTL_MS / RENEWALS).unref();
    await this.#write();
  }

  async remove(worker: object): Promise<void> {
    if (this.#workers.delete(worker)) await this.#write();
  }

  /** Returns one line per worker, in the format of Redis's CLIENT LIST. */
  async list(): Promise<string> {
    await this.#written;
    const lines: string[] = [];
    for await (const { value: workers } of (await this.#client()).kv.list<Worker[]>(PREFIX)) {
      for (const { name, addr, since } of workers) {
        const age = Math.max(0, Math.round((Date.now() - since) / 1000));
        lines.push(`id=${lines.length + 1} addr=${addr} name=${name.replaceAll(/\s/g, '_')} age=${age}`);
      }
    }
    return lines.join('\n');
  }

  /** Ignores errors, because the next renewal writes the same. */
  #write(): Promise<unknown> {
    const write = async (): Promise<unknown> => {
      if (this.#isEnding()) return clearInterval(this.#timer);
      const { kv } = await this.#client();
      if (this.#workers.size > 0) return kv.put(this.#key, [...this.#workers.values()], { ttlMs: TTL_MS });
      clearInterval(this.#timer);
      this.#timer = undefined;
      return kv.delete(this.#key);
    };
    this.#written = this.#written.then(write).catch(() => undefined);
    return this.#written;
  }
}
