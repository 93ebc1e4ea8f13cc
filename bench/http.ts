// Commits over the network, beside etcd and JetStream: with plain HTTP requests, and with each system's client for Node.js. Values have
// 100 bytes, and go to the leader. The systems take turns within each round. `node dist/bench/http.js [rounds] [seconds]`
import type { ChildProcess } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { request } from 'node:http';
import { json } from 'node:stream/consumers';
import { Paxmesh } from '../packages/client/src/index.js';
import { print } from '../scripts/program.js';
import { cellsOf, quantile, ROUND_COLUMNS, type Round, table } from './figures.js';
import { type LoadOptions, type LoadResult, load } from './http-load.js';
import { client, ifInstalled, program } from './installed.js';
import { startJetStream } from './jetstream.js';
import { type Cluster, cpuMs, Processes, startEtcd, startPaxmesh } from './process.js';

const ROUNDS = Number(process.argv[2] ?? 3);
const DURATION_MS = Number(process.argv[3] ?? 1.5) * 1000;
const CALLERS = [64, 1];
/** V8 optimizes code after some thousand calls, which takes long if there is one at a time. */
const warmUpMs = (callers: number) => (callers === 1 ? 20_000 : 4000);
const VALUE = 'x'.repeat(100);
const JSON_TYPE = { 'content-type': 'application/json' };

type Write = Pick<LoadOptions, 'path' | 'body' | 'status' | 'hasKeys'>;

interface Contestant {
  readonly name: string;
  readonly children: readonly ChildProcess[];
  run(callers: number, durationMs: number): Promise<LoadResult>;
}

const processes = new Processes();
try {
  const files = await startPaxmesh(processes, 'embedded');
  const redis = await ifInstalled('Redis', () => {
    program('redis-server');
    return startPaxmesh(processes, 'redis');
  });
  const etcd = await ifInstalled('etcd', () => {
    program('etcd');
    return startEtcd(processes);
  });
  const proposal = { path: '/v1/groups/main/proposals', body: JSON.stringify(VALUE), status: 201 };
  const put = { path: '/v3/kv/put', body: JSON.stringify({ key: btoa('bench'), value: btoa(VALUE) }), status: 200 };
  await compare('with plain HTTP', [
    etcd && overHttp('etcd, JSON gateway', etcd, put),
    overHttp('Paxmesh, files', files, proposal),
    redis && overHttp('Paxmesh, Redis', redis, proposal),
  ]);
  const paxmesh = new Paxmesh({ urls: leaderOf(files).origin });
  await compare('with its client', [
    etcd && (await ifInstalled('etcd over gRPC', () => etcdClient(etcd))),
    await ifInstalled('JetStream', async () => {
      const { children, append } = await startJetStream(processes);
      return withCalls('JetStream', children, () => append(VALUE));
    }),
    withCalls('Paxmesh, files', files.children, () => paxmesh.propose(VALUE)),
    withCalls('Paxmesh, node:http with a key', files.children, () => postWithKey(files, proposal)),
    overHttp('Paxmesh, plain HTTP with a key', files, { ...proposal, hasKeys: true }),
  ]);
} finally {
  await processes.end();
}
process.exit();

/** The first contestant is the reference for the ratios. */
async function compare(title: string, given: readonly (Contestant | null)[]): Promise<void> {
  const contestants = given.filter((contestant) => contestant !== null);
  const rows: string[][] = [];
  for (const callers of CALLERS) {
    const rounds = contestants.map((): Round[] => []);
    for (let round = -1; round < ROUNDS; round++) {
      for (const [index, { name, children, run }] of contestants.entries()) {
        const before = cpuMs(children);
        const result = await run(callers, round < 0 ? warmUpMs(callers) : DURATION_MS);
        if (result.failures > 0) throw new Error(`${result.failures} writes to ${name} failed`);
        if (round >= 0)
          rounds[index]?.push({ ...result, cpuMicros: ((cpuMs(children) - before) * 1000) / result.count });
      }
    }
    const reference = given[0] === null ? undefined : rounds[0];
    rows.unshift(
      ...contestants.map(({ name }, index) => [name, String(callers), ...cellsOf(rounds[index] ?? [], reference)]),
    );
  }
  print(`${table([[title, 'callers', ...ROUND_COLUMNS], ...rows])}\n`);
}

function leaderOf({ urls, leader }: Cluster): URL {
  return urls[leader] as URL;
}

function overHttp(name: string, cluster: Cluster, write: Write): Contestant {
  const targets = [leaderOf(cluster)];
  const run: Contestant['run'] = (connections, durationMs) =>
    load({ ...write, headers: JSON_TYPE, targets, connections, durationMs });
  return { name, children: cluster.children, run };
}

/** Writes as an app would without the client. Unlike the raw sockets of `overHttp`, this includes the time that node:http takes. */
function postWithKey(cluster: Cluster, { path, body, status }: Write): Promise<unknown> {
  const headers = { ...JSON_TYPE, 'idempotency-key': randomUUID() };
  return new Promise((resolve, reject) => {
    const sent = request(leaderOf(cluster), { method: 'POST', path, headers }, (answer) => {
      if (answer.statusCode === status) resolve(json(answer));
      else reject(new Error(`a write failed with status ${answer.statusCode}`));
    });
    sent.on('error', reject).end(body);
  });
}

async function etcdClient(cluster: Cluster): Promise<Contestant> {
  const { Etcd3 } = await client('etcd3');
  const etcd = new Etcd3({ hosts: leaderOf(cluster).origin });
  return withCalls('etcd, gRPC', cluster.children, () => etcd.put('bench').value(VALUE).exec());
}

function withCalls(name: string, children: readonly ChildProcess[], call: () => Promise<unknown>): Contestant {
  const run: Contestant['run'] = async (callers, durationMs) => {
    const latencies: number[] = [];
    const start = performance.now();
    const caller = async (): Promise<void> => {
      for (let at = start; at < start + durationMs; at = performance.now()) {
        await call();
        latencies.push(performance.now() - at);
      }
    };
    await Promise.all(Array.from({ length: callers }, caller));
    const perSecond = (latencies.length * 1000) / (performance.now() - start);
    return {
      count: latencies.length,
      failures: 0,
      perSecond,
      p50Ms: quantile(latencies, 0.5),
      p99Ms: quantile(latencies, 0.99),
    };
  };
  return { name, children, run };
}
