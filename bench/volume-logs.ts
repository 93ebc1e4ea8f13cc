// The logs that bench/volume.ts compares, each with its own client.
import type { ChildProcess } from 'node:child_process';
import { existsSync } from 'node:fs';
import { basename, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Paxmesh } from '../packages/client/src/index.js';
import { ifInstalled } from './installed.js';
import { type JetStream, startJetStream } from './jetstream.js';
import { type Processes, ROOT, startPaxmesh } from './process.js';

/** A stream has a category and a number. */
export interface Log {
  readonly name: string;
  readonly children: readonly ChildProcess[];
  append(category: string, stream: number, value: unknown): Promise<unknown>;
  /** Reads one stream, which has `count` values. */
  load(category: string, stream: number, count: number): Promise<void>;
  /** Reads the first `count` values of a category. */
  replay(category: string, count: number): Promise<void>;
  /** Passes all `count` values of a category to a new consumer that does nothing. A system without partitions ignores them. */
  consume(category: string, count: number, batchSize: number, partitions: number): Promise<void>;
}

export interface Build extends Log {
  readonly root: string;
  /** The address of the master. */
  readonly url: string;
  readonly client: Paxmesh;
  /** Returns another client. */
  connect(): Paxmesh;
  /** Returns the option for this many partitions, or none if the build is too old for it. */
  partitionsOption(partitions: number): { readonly partitions?: number };
}

const JETSTREAM = 'JetStream';
/** Each replay has another part of this in its prefix, because readers with the same filter would share their frames. */
const INFIX = '/customer/account/';
export const REPLAYS_MAX = INFIX.length;

function nameOf(root: string): string {
  return root === ROOT ? 'Paxmesh' : basename(root);
}

/** Starts a cluster of the checkout `root`. */
export async function startBuild(processes: Processes, root: string, nodes: number): Promise<Build> {
  const { urls, children, leader } = await startPaxmesh(processes, 'embedded', { root, nodes });
  const url = (urls[leader] as URL).origin;
  const { Paxmesh: Client } = await import(pathToFileURL(join(root, 'dist/packages/client/src/index.js')).href);
  const connect = (): Paxmesh => new Client({ urls: url, timeoutMs: 120_000 });
  const client = connect();
  const categories = new Map<string, { from: number; replays: number }>();
  const hasPartitions = existsSync(join(root, 'src/features/consumers/partition.ts'));
  const partitionsOption = (partitions: number) => (hasPartitions ? { partitions } : {});
  return {
    name: nameOf(root),
    children,
    root,
    url,
    client,
    connect,
    partitionsOption,
    consume: async (category, count, batchSize, partitions) => {
      const done = new AbortController();
      const options = {
        streamPrefix: category + INFIX,
        batchSize,
        signal: done.signal,
        ...partitionsOption(partitions),
      };
      let seen = 0;
      await client.consume(category, options, (values) => {
        seen += values.length;
        if (seen >= count) done.abort();
      });
      await client.consumer(category).delete();
    },
    append: async (category, stream, value) => {
      const { instanceId } = await client.stream(category + INFIX + stream).append(value);
      if (instanceId < (categories.get(category)?.from ?? Number.POSITIVE_INFINITY))
        categories.set(category, { from: instanceId, replays: 0 });
    },
    load: async (category, stream, count) => {
      const { values } = await client.stream(category + INFIX + stream).read();
      if (values.length !== count) throw new Error(`a stream has ${values.length} of ${count} values`);
    },
    replay: async (category, count) => {
      const known = categories.get(category);
      if (known === undefined) throw new RangeError(`nothing was appended to ${category}`);
      const streamPrefix = category + INFIX.slice(0, ++known.replays);
      let seen = 0;
      for await (const { values } of client.follow({ from: known.from, streamPrefix })) {
        seen += values.length;
        if (seen >= count) break;
      }
    },
  };
}

/** Returns no log if JetStream isn't installed. */
export async function startPeers(processes: Processes): Promise<Log[]> {
  const nats = await ifInstalled(JETSTREAM, () => startJetStream(processes, { syncsEachWrite: false }));
  if (nats === null) return [];
  // Each category has its own stream, because a consumer with a wildcard is many times slower.
  const streams = new Map<string, Promise<JetStream>>();
  const streamOf = (category: string): Promise<JetStream> => {
    const stream = streams.get(category) ?? nats.another(category);
    streams.set(category, stream);
    return stream;
  };
  return [
    {
      name: JETSTREAM,
      children: nats.children,
      append: async (category, stream, value) => (await streamOf(category)).append(JSON.stringify(value), `${stream}`),
      load: async (category, stream, count) => (await streamOf(category)).read(count, `${stream}`),
      replay: async (category, count) => (await streamOf(category)).read(count),
      consume: async (category, count, batchSize) => (await streamOf(category)).consume(count, batchSize),
    },
  ];
}
