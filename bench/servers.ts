// What a commit costs as servers are added, with groups on all of them and on three each: `node dist/bench/servers.js [seconds]`.
// One client for each group writes one value at a time, so each value is a commit. What the idle cluster uses is subtracted.
import type { ChildProcess } from 'node:child_process';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { print } from '../scripts/program.js';
import type { GroupStatus } from '../src/engine/views.js';
import { freePort } from '../test/free-port.js';
import { load } from './http-load.js';
import { cpuMs, Processes, ROOT, spawnNode, startPaxmesh, until } from './process.js';

const GROUPS = 12;
const WARM_UP_MS = 10_000;
const JSON_TYPE = { 'content-type': 'application/json' };
const VALUE = JSON.stringify('x'.repeat(98));
const durationMs = 1000 * Number(process.argv[2] ?? 10);

print(
  '| servers | a group is on | clients ask | processor time | messages | bytes | commits |\n|---|---|---|---|---|---|---|',
);
for (const servers of [3, 6, 9]) {
  for (const members of servers === 3 ? [3] : [undefined, 3]) {
    const processes = new Processes();
    try {
      await compare(processes, servers, members);
    } finally {
      await processes.end();
    }
  }
}

async function compare(processes: Processes, servers: number, members: number | undefined): Promise<void> {
  const { urls, children } = await start(processes, servers);
  for (let count = 1; count <= GROUPS; count++) {
    const body = JSON.stringify({ name: `g${count}`, members });
    const answer = await fetch(new URL('/v1/groups?timeoutMs=60000', urls[0]), {
      method: 'POST',
      headers: JSON_TYPE,
      body,
    });
    if (!answer.ok) throw new Error(await answer.text());
  }
  const ways: Record<string, (group: GroupStatus, index: number) => URL | undefined> = {
    'the master': ({ master }) => new URL(master.url ?? ''),
    'a server without it': (group, index) => {
      const others = urls.filter(({ origin }) => group.members.every(({ url }) => url !== origin));
      return others[index % others.length];
    },
  };
  for (const [way, targetOf] of Object.entries(ways).slice(0, members === undefined || servers === 3 ? 1 : 2)) {
    const write = async (ms: number): Promise<number> => {
      const now = (await (await fetch(new URL('/v1/groups', urls[0]))).json()) as { groups: readonly GroupStatus[] };
      const loads = now.groups.slice(1).map((group, index) => {
        const request = { path: `/v1/groups/${group.group}/proposals`, headers: JSON_TYPE, body: VALUE, status: 201 };
        return load({ ...request, targets: [targetOf(group, index) as URL], connections: 1, durationMs: ms });
      });
      return (await Promise.all(loads)).reduce((sum, { count }) => sum + count, 0);
    };
    await write(WARM_UP_MS);
    const busy = await measure(urls, children, () => write(durationMs));
    const idle = await measure(urls, children, () => pause(durationMs, 0));
    const [ms = 0, messages = 0, bytes = 0] = busy.used.map((sum, at) => (sum - (idle.used[at] ?? 0)) / busy.commits);
    const cells = [
      servers,
      members ?? 'all',
      way,
      `${ms.toFixed(2)} ms`,
      messages.toFixed(1),
      bytes.toFixed(0),
      busy.commits,
    ];
    print(`| ${cells.join(' | ')} |`);
  }
}

/** Returns the processor time, messages and bytes of all servers during `work`, which returns the number of its commits. */
async function measure(urls: readonly URL[], children: readonly ChildProcess[], work: () => Promise<number>) {
  const before = [await traffic(urls), cpuMs(children)].reverse().flat();
  const commits = await work();
  const after = [cpuMs(children), await traffic(urls)].flat();
  return { commits, used: after.map((sum, at) => sum - (before[at] ?? 0)) };
}

/** Starts three servers, which the others join. */
async function start(processes: Processes, count: number): Promise<{ urls: URL[]; children: ChildProcess[] }> {
  const first = await startPaxmesh(processes, 'embedded');
  const [urls, children] = [[...first.urls], [...first.children]];
  for (const port of await Promise.all(Array.from({ length: count - urls.length }, freePort))) {
    const [id, url] = [`n${urls.length}`, new URL(`http://127.0.0.1:${port}`)];
    const settings = {
      PAXMESH_NODE: id,
      PAXMESH_LISTEN: url.host,
      PAXMESH_SEEDS: first.urls.map(({ origin }) => origin).join(),
      PAXMESH_STORE: `embedded:${join(processes.directory, id)}`,
      PAXMESH_LOG_LEVEL: 'warn',
    };
    children.push(spawnNode(processes, settings, ROOT, ['--join']));
    urls.push(url);
    await until(async () => ((await fetch(new URL('/readyz', url)).catch(() => null))?.ok ? true : null));
  }
  return { urls, children };
}

/** Returns the messages and the bytes that all servers sent to each other so far. */
async function traffic(urls: readonly URL[]): Promise<readonly number[]> {
  const texts = await Promise.all(urls.map(async (url) => (await fetch(new URL('/metrics', url))).text()));
  return ['messages', 'bytes'].map((unit) => {
    const lines = texts.join('').matchAll(new RegExp(`^paxmesh_peer_sent_${unit}_total\\S* (\\d+)$`, 'gm'));
    return Array.from(lines).reduce((sum, [, count]) => sum + Number(count), 0);
  });
}
