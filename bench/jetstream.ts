// Three servers of NATS with a JetStream stream that has three replicas, and syncs every write.
import type { ChildProcess } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { client, program } from './installed.js';
import { freePorts, type Processes, until } from './process.js';

export interface JetStream {
  readonly children: readonly ChildProcess[];
  append(text: string): Promise<unknown>;
  /** Opens a connection to the stream's leader, and calls `seen` with each text that is appended from now on. */
  follow(seen: (text: string) => void): Promise<void>;
}

const TIMEOUT_MS = 60_000;

export async function startJetStream(processes: Processes): Promise<JetStream> {
  program('nats-server');
  const { connect } = await client('@nats-io/transport-node');
  const { jetstream, jetstreamManager } = await client('@nats-io/jetstream');
  const ports = await freePorts(6);
  const routes = ports.slice(3).map((port) => `nats://127.0.0.1:${port}`);
  const children = [0, 1, 2].map((index) => {
    const file = join(processes.directory, `nats-${index}.conf`);
    const settings = [
      `server_name: n${index}`,
      `listen: 127.0.0.1:${ports[index]}`,
      `jetstream { store_dir: "${join(processes.directory, `nats-${index}`)}", sync_interval: always }`,
      `cluster { name: bench, listen: "127.0.0.1:${ports[3 + index]}", routes: ${JSON.stringify(routes)} }`,
    ];
    writeFileSync(file, settings.join('\n'));
    return processes.start('nats-server', ['-c', file]);
  });
  const open = (index: number) => connect({ servers: `127.0.0.1:${ports[index]}`, timeout: TIMEOUT_MS });
  const create = async () => {
    const { streams } = await jetstreamManager(await open(0));
    return streams.add({ name: 'log', subjects: ['log'], num_replicas: 3 });
  };
  const { cluster } = await until(() => create().catch(() => null));
  const leader = Number(cluster.leader.slice(1));
  const writer = jetstream(await open(leader), { timeout: TIMEOUT_MS });
  return {
    children,
    append: (text) => writer.publish('log', text),
    follow: async (seen) => {
      const { consumers } = jetstream(await open(leader), { timeout: TIMEOUT_MS });
      const consumer = await consumers.get('log', { deliver_policy: 'new' });
      await consumer.consume({ callback: (message: { string(): string }) => seen(message.string()) });
    },
  };
}
