// What streams cost one server: reading ten values that are scattered over a log of 1 GB, and the memory of a million streams.
// `node dist/bench/streams.js read|memory [another built checkout]`
import { once } from 'node:events';
import { Agent, type IncomingMessage, request } from 'node:http';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { print } from '../scripts/program.js';
import { freePort } from '../test/free-port.js';
import { median, ms, table } from './figures.js';
import { cpuMs, loneNode, Processes, ROOT, spawnNode, until } from './process.js';

const STREAMS = 1000;
const READS = 1000;
/** The first two rounds only warm up. */
const ROUNDS = 5;
const VALUE = 'x'.repeat(100);

const [mode = 'read', ...others] = process.argv.slice(2);
const agent = new Agent({ keepAlive: true });
const processes = new Processes();
try {
  await (mode === 'memory' ? memory() : read());
} finally {
  await processes.end();
}
process.exit();

async function read(): Promise<void> {
  const servers = [];
  for (const root of [ROOT, ...others]) {
    const server = await start(root);
    // Each tenth of the log has one value of each stream: 20 of them alone in their instances, and the others 100 in each.
    for (let tenth = 0; tenth < 10; tenth++) {
      for (let at = 0; at < STREAMS; at += 100) await server.append(100, (index) => `among/${at + index}`);
      for (let at = 0; at < 20; at++) {
        await server.append(1, () => `alone/${at}`);
        await server.call('POST', '/proposals', 'x'.repeat(5_000_000), 'application/octet-stream');
      }
    }
    servers.push({ root, server, alone: [] as number[], among: [] as number[] });
  }
  for (let round = 0; round < ROUNDS; round++) {
    for (const { server, ...costs } of servers) {
      for (const kind of ['alone', 'among'] as const) {
        const before = cpuMs([server.child]);
        for (let at = 0; at < READS; at++) {
          const { items } = JSON.parse(await server.call('GET', `/streams/${kind}/${kind === 'alone' ? at % 20 : at}`));
          if (items.length !== 10) throw new Error(`a stream has ${items.length} values`);
        }
        if (round >= 2) costs[kind].push((cpuMs([server.child]) - before) / READS);
      }
    }
  }
  const rows = servers.map(({ root, alone, among }) => [
    root === ROOT ? 'Paxmesh' : root,
    ms(median(alone)),
    ms(median(among)),
  ]);
  print(table([['processor time', 'each value alone in its instance', 'each among 100 others'], ...rows]));
}

async function memory(): Promise<void> {
  const server = await start(ROOT);
  for (let at = 0; at < 1_000_000; at += 1000) await server.append(1000, (index) => `account/${at + index}`);
  const { state } = JSON.parse(await server.call('GET', '/../../node'));
  const [, resident] =
    /^process_resident_memory_bytes (\d+)/m.exec(await server.call('GET', '/../../../metrics')) ?? [];
  const megabytes = (bytes: unknown) => `${Math.round(Number(bytes) / 1e6)} MB`;
  print(`a million streams: the state counts ${megabytes(state.bytes)}, and the process has ${megabytes(resident)}`);
}

async function start(root: string) {
  const port = await freePort();
  const child = spawnNode(processes, loneNode(port, `embedded:${join(processes.directory, String(port))}`), root);
  const call = async (method: string, path: string, body?: string, type = 'application/x-ndjson'): Promise<string> => {
    const headers = body === undefined ? {} : { 'content-type': type };
    const sent = request(new URL(`http://127.0.0.1:${port}/v1/groups/main${path}`), { method, headers, agent });
    const [answer] = (await once(sent.end(body), 'response')) as [IncomingMessage];
    if ((answer.statusCode ?? 500) >= 300) throw new Error(await text(answer));
    return text(answer);
  };
  const append = async (count: number, streamOf: (index: number) => string): Promise<void> => {
    const lines = Array.from({ length: count }, (_, index) => {
      return JSON.stringify({ machine: 'stream', value: { op: 'append', stream: streamOf(index), value: VALUE } });
    });
    const answer = await call('POST', '/commands?timeoutMs=60000', lines.join('\n'));
    if (answer.includes('"code"')) throw new Error(answer.slice(0, 1000));
  };
  await until(() => call('GET', '/../../../readyz').catch(() => null));
  return { child, call, append };
}
