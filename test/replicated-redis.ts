// A Redis with a replica, which a test can promote.
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import type { TestContext } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import { CHANGE } from '../src/store/redis/change-script.js';
import { RedisServer } from './redis-server.js';

/** Clients connect to a proxy in front of the master, as with a managed service. */
export class ReplicatedRedis {
  readonly master: RedisServer;
  readonly replica: RedisServer;
  readonly #proxy = createServer({ noDelay: true }, (client) => this.#accept(client));
  /** The proxy's connection to Redis for each of its clients. */
  readonly #links = new Map<Socket, Socket>();
  #target: RedisServer;
  #trigger: RegExp | null = null;

  private constructor(master: RedisServer, replica: RedisServer) {
    this.master = master;
    this.replica = replica;
    this.#target = master;
  }

  /** Resolves when the replica is connected. */
  static async start(t: TestContext, settings: Readonly<Record<string, string>> = {}): Promise<ReplicatedRedis> {
    const master = await RedisServer.start({ ...settings, 'repl-diskless-sync': 'no' });
    const replica = await RedisServer.start({ ...settings, replicaof: `127.0.0.1 ${master.port}` });
    const redis = new ReplicatedRedis(master, replica);
    t.after(async () => {
      redis.#proxy.close();
      await Promise.all([master.stop(), replica.stop()]);
    });
    await once(redis.#proxy.listen(0, '127.0.0.1'), 'listening');
    while (!String(await master.call('INFO', 'replication')).includes('state=online')) await pause(20);
    return redis;
  }

  get url(): string {
    return `redis://127.0.0.1:${(this.#proxy.address() as AddressInfo).port}`;
  }

  /** Resolves when the replica has all writes so far. */
  async untilReplicated(): Promise<void> {
    const offsetOf = async (server: RedisServer) =>
      Number(/^master_repl_offset:(\d+)/m.exec(String(await server.call('INFO', 'replication')))?.[1]);
    const offset = await offsetOf(this.master);
    while (!((await offsetOf(this.replica)) >= offset)) await pause(20);
  }

  /** The replica gets all writes so far, and no later ones. */
  async detach(): Promise<void> {
    await this.untilReplicated();
    // A replica rewrites its append-only file after its first sync, and a node refuses to write until that has ended.
    while (/^aof_rewrite_(?:in_progress|scheduled):1/m.test(String(await this.replica.call('INFO', 'persistence'))))
      await pause(20);
    await this.replica.call('REPLICAOF', 'NO', 'ONE');
    while (!String(await this.master.call('INFO', 'replication')).includes('connected_slaves:0')) await pause(20);
  }

  /** Replaces the master with the detached replica, and closes all connections. */
  async failOver(): Promise<void> {
    this.#target = this.replica;
    await this.master.kill();
  }

  /** Like `failOver`, but a client only finds out that its connection is dead when it sends something. */
  async failOverSilently(): Promise<void> {
    for (const [client, server] of this.#links) {
      server.removeAllListeners('close').destroy();
      client.once('data', () => client.destroy());
    }
    await this.failOver();
  }

  /** Like `failOver`, but the clients keep their connections and their script. */
  async failOverBehindProxy(): Promise<void> {
    await this.replica.call('SCRIPT', 'LOAD', CHANGE);
    this.#target = this.replica;
    for (const [client, server] of [...this.#links]) {
      server.removeAllListeners('close').destroy();
      this.#forward(client);
    }
    await this.master.kill();
  }

  /** Calls `failOverBehindProxy` when a client sends a matching request, which then goes to the new master. */
  failOverBefore(request: RegExp): void {
    this.#trigger = request;
  }

  /** Resolves when Redis has answered the next request. The client only gets that answer if the returned function is called. */
  withholdAnswer(): Promise<() => void> {
    return new Promise((resolve) => {
      for (const [client, server] of this.#links) {
        server.unpipe(client);
        // The answer to WAITAOF can come in a second packet.
        const pieces: Buffer[] = [];
        server.resume().on('data', (piece: Buffer) => {
          pieces.push(piece);
          resolve(() => client.write(Buffer.concat(pieces)));
        });
      }
    });
  }

  /** Closes the connections of all clients. */
  disconnect(): void {
    for (const client of this.#links.keys()) client.destroy();
  }

  #accept(client: Socket): void {
    this.#forward(client.on('error', () => {}));
    client.on('data', async (request) => {
      if (this.#trigger?.test(request.toString('latin1'))) {
        this.#trigger = null;
        client.pause();
        await this.failOverBehindProxy();
        client.resume();
      }
      this.#links.get(client)?.write(request);
    });
  }

  #forward(client: Socket): void {
    const server = connect({ port: this.#target.port, host: '127.0.0.1', noDelay: true });
    this.#links.set(client, server);
    // An error is followed by `close`.
    server.on('error', () => {});
    server.on('close', () => client.destroy());
    client.on('close', () => {
      this.#links.delete(client);
      server.destroy();
    });
    server.pipe(client);
  }
}
