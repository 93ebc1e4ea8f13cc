// Makes any redis-server behave like Redis 8 with io-threads, Valkey 9 or Sentinel: a proxy answers WAITAOF, and changes INFO. It replaces
// those commands with scripts, so that all answers stay in order.
import { once } from 'node:events';
import { stat, truncate } from 'node:fs/promises';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import { RedisServer } from './redis-server.js';

export interface Behavior {
  /** Valkey 9 answers 'early'. Redis 7.0 and a user without the right get 'refused'. */
  readonly waitAof: 'after-sync' | 'early' | 'refused';
  readonly hasIoThreads?: boolean;
  readonly isSentinel?: boolean;
}

const INFO_WITH_THREADS = `return (redis.call('INFO'):gsub('redis_version:[%d.]+', 'redis_version:8.8.0')
  :gsub('io_threads_active:0', 'io_threads_active:1'))`;

export class EmulatedRedis {
  readonly server: RedisServer;
  readonly #behavior: Behavior;
  // An error ends both connections, which the client notices.
  readonly #proxy = createServer({ noDelay: true }, (client) => this.#serve(client).catch(() => client.destroy()));
  /** The size of the file when syncs stopped, or null while they run. */
  #syncedBytes: number | null = null;

  private constructor(server: RedisServer, behavior: Behavior) {
    this.server = server;
    this.#behavior = behavior;
  }

  static async start(
    t: TestContext,
    behavior: Behavior,
    settings: Readonly<Record<string, string>> = {},
  ): Promise<EmulatedRedis> {
    const redis = new EmulatedRedis(await RedisServer.start(settings), behavior);
    t.after(() => {
      redis.#proxy.close();
      return redis.server.stop();
    });
    await once(redis.#proxy.listen(0, '127.0.0.1'), 'listening');
    return redis;
  }

  get url(): string {
    return `redis://127.0.0.1:${(this.#proxy.address() as AddressInfo).port}`;
  }

  /** Writes are still answered, but a power cut loses them. */
  async stopSyncing(): Promise<void> {
    this.#syncedBytes = (await stat(this.#file)).size;
  }

  /** Restarts the server with what it has synced. */
  async cutPower(): Promise<void> {
    await this.server.kill();
    if (this.#syncedBytes !== null) await truncate(this.#file, this.#syncedBytes);
    this.#syncedBytes = null;
    await this.server.restart();
  }

  get #file(): string {
    return join(this.server.aofDirectory, 'appendonly.aof.1.incr.aof');
  }

  async #serve(client: Socket): Promise<void> {
    const server = connect({ port: this.server.port, host: '127.0.0.1', noDelay: true });
    server.on('error', () => client.destroy()).pipe(client);
    client.on('close', () => server.destroy());
    for await (const command of commandsOf(client)) {
      const script = await this.#scriptFor(command);
      const words = script === null ? command : ['EVAL', script, '0'];
      server.write(`*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join('')}`, 'latin1');
    }
  }

  /** Returns null for a command that the real server answers. */
  async #scriptFor([name, local, , waitMs]: readonly string[]): Promise<string | null> {
    const { waitAof, hasIoThreads, isSentinel } = this.#behavior;
    if (name === 'INFO' && local === undefined && hasIoThreads) return INFO_WITH_THREADS;
    if (name === 'INFO' && isSentinel) return `return 'redis_mode:sentinel'`;
    if (name !== 'WAITAOF') return null;
    if (waitAof === 'refused') return `return {err="ERR unknown command 'WAITAOF'"}`;
    if (waitAof === 'early' || local === '0' || this.#syncedBytes === null) return 'return {1, 0}';
    await pause(Number(waitMs));
    return 'return {0, 0}';
  }
}

async function* commandsOf(client: Socket): AsyncGenerator<readonly string[]> {
  let rest = '';
  let words: string[] = [];
  let count = 0;
  for await (const piece of client.setEncoding('latin1')) {
    rest += piece;
    for (let end = rest.indexOf('\r\n'); end >= 0; end = rest.indexOf('\r\n')) {
      const number = Number(rest.slice(1, end));
      const next = rest.startsWith('*') ? end + 2 : end + number + 4;
      if (rest.length < next) break;
      if (rest.startsWith('*')) [words, count] = [[], number];
      else words.push(rest.slice(end + 2, next - 2));
      rest = rest.slice(next);
      if (words.length === count) yield words;
    }
  }
}
