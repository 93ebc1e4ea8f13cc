// Three servers of NATS with a JetStream stream that has three replicas.
import type { ChildProcess } from 'node:child_process';
import { mkdtempSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { freePort } from '../test/free-port.js';
import { client, program } from './installed.js';
import { type Processes, until } from './process.js';

export interface JetStream {
  readonly children: readonly ChildProcess[];
  append(text: string, subject?: string): Promise<unknown>;
  /** Reads and parses the first `count` texts of the stream, or of one subject. */
  read(count: number, subject?: string): Promise<void>;
  /** Parses the first `count` texts with a durable pull consumer, and waits for the acknowledgment of each batch. */
  consume(count: number, batchSize: number): Promise<void>;
  /** Creates another stream on the same servers. */
  another(name: string): Promise<JetStream>;
  /** Opens a connection to the stream's leader, and calls `seen` with each text that is appended from now on. */
  follow(seen: (text: string) => void): Promise<void>;
}

const TIMEOUT_MS = 60_000;
const CREATED_WITHIN_MS = 20_000;
const STARTS_MAX = 3;
const FETCHED_MAX = 2000;
/** The cheapest kind of consumer. */
const READER = { ack_policy: 'none', num_replicas: 1, mem_storage: true };
/** Its position is replicated like the stream, and one acknowledgment covers a batch. */
const DURABLE = { durable_name: 'durable', ack_policy: 'all' };

class NoStreamError extends Error {}

/**
 * By default, JetStream only syncs every two minutes. A few new clusters in a hundred never accept a stream with three replicas
 * (seen with NATS 2.10.27), so such a cluster is replaced.
 */
export async function startJetStream(processes: Processes, { syncsEachWrite = true } = {}): Promise<JetStream> {
  for (let starts = 1; ; starts++) {
    try {
      return await startServers(processes, syncsEachWrite);
    } catch (error) {
      if (!(error instanceof NoStreamError) || starts === STARTS_MAX) throw error;
      process.stderr.write(`${error.message}; starting new servers\n`);
    }
  }
}

async function startServers(processes: Processes, syncsEachWrite: boolean): Promise<JetStream> {
  program('nats-server');
  const { connect } = await client('@nats-io/transport-node');
  const { jetstream, jetstreamManager } = await client('@nats-io/jetstream');
  const directory = mkdtempSync(join(processes.directory, 'nats-'));
  const ports = await Promise.all(Array.from({ length: 6 }, freePort));
  const routes = ports.slice(3).map((port) => `nats://127.0.0.1:${port}`);
  const children = [0, 1, 2].map((index) => {
    const file = join(directory, `${index}.conf`);
    const settings = [
      `server_name: n${index}`,
      `listen: 127.0.0.1:${ports[index]}`,
      `jetstream { store_dir: "${join(directory, String(index))}"${syncsEachWrite ? ', sync_interval: always' : ''} }`,
      `cluster { name: bench, listen: "127.0.0.1:${ports[3 + index]}", routes: ${JSON.stringify(routes)} }`,
    ];
    writeFileSync(file, settings.join('\n'));
    return processes.start('nats-server', ['-c', file]);
  });
  const open = (index: number) => connect({ servers: `127.0.0.1:${ports[index]}`, timeout: TIMEOUT_MS });
  const another = async (name: string): Promise<JetStream> => {
    const create = async () => {
      const { streams } = await jetstreamManager(await open(0), { timeout: 1000 });
      return streams.add({ name, subjects: [`${name}.*`], num_replicas: 3 });
    };
    let refusal: unknown;
    const tryToCreate = () =>
      create().catch((error) => {
        refusal = error;
        return null;
      });
    const { cluster } = await until(tryToCreate, CREATED_WITHIN_MS).catch(() => {
      throw new NoStreamError(`NATS did not create the stream ${name}: ${refusal}`);
    });
    const leader = Number(cluster.leader.slice(1));
    const stream = jetstream(await open(leader), { timeout: TIMEOUT_MS });
    const manager = await stream.jetstreamManager();
    const pull = async <Settings extends { ack_policy: string }>(
      settings: Settings,
      count: number,
      batchSize: number,
    ) => {
      const info = await manager.consumers.add(name, settings);
      const consumer = stream.consumers.getConsumerFromInfo(info);
      let left = count;
      const fetchSome = async (): Promise<true | null> => {
        let last: { ackAck(): Promise<unknown> } | undefined;
        for await (const message of await consumer.fetch({ max_messages: Math.min(left, batchSize), expires: 2000 })) {
          message.json();
          last = message;
          left--;
        }
        if (settings.ack_policy !== 'none') await last?.ackAck();
        return last !== undefined || null;
      };
      // A new consumer can be on another server, and then needs a moment until it's reachable.
      while (left > 0)
        await until(() => fetchSome().catch((error) => (error.code === 503 ? null : Promise.reject(error))), 10_000);
      await manager.consumers.delete(name, info.name);
    };
    return {
      children,
      another,
      append: (text, subject = 'all') => stream.publish(`${name}.${subject}`, text),
      read: (count, subject) =>
        pull({ ...READER, filter_subject: subject && `${name}.${subject}` }, count, FETCHED_MAX),
      consume: (count, batchSize) => pull(DURABLE, count, batchSize),
      follow: async (seen) => {
        const { consumers } = jetstream(await open(leader), { timeout: TIMEOUT_MS });
        const consumer = await consumers.get(name, { deliver_policy: 'new' });
        await consumer.consume({ callback: (message: { string(): string }) => seen(message.string()) });
      },
    };
  };
  return another('log').catch((error) => {
    for (const child of children) child.kill('SIGKILL');
    throw error;
  });
}
