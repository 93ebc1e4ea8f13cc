// The processor time of a commit as servers are added, without HTTP, sockets and disks: `node dist/bench/servers-simulated.js`.
// All nodes run in this process on simulated time, so other programs hardly change the result. See also servers.ts.
import { print } from '../scripts/program.js';
import type { GroupApi } from '../src/engine/api.js';
import { Cluster } from '../test/sim/cluster.js';

const NAMES = Array.from({ length: 12 }, (_, index) => `g${index + 1}`);
/** Each has one commit in each group. */
const ROUNDS = 400;
const VALUE = { machine: 'log', encoding: 'utf8', bytes: Buffer.alloc(100, 'x') } as const;
/** The best one counts, because the first ones include the time of the compiler. */
const PASSES = 4;

const best = new Map<string, number>();
for (let pass = 0; pass < PASSES; pass++) {
  for (const servers of [3, 6, 9]) {
    for (const members of servers === 3 ? [3] : [undefined, 3]) {
      const row = `${servers} | ${members ?? 'all'}`;
      best.set(row, Math.min(await measure(servers, members), best.get(row) ?? Number.POSITIVE_INFINITY));
    }
  }
}
print('| servers | a group is on | processor time |\n|---|---|---|');
for (const [row, ms] of best) print(`| ${row} | ${ms.toFixed(2)} ms |`);

/** Returns the milliseconds that all nodes together need for a commit. */
async function measure(servers: number, members: number | undefined): Promise<number> {
  const ids = [...'abcdefghi'].slice(0, servers);
  const cluster = await Cluster.start({ nodes: ids.slice(0, 3), leaseMs: 60_000 });
  for (const id of ids.slice(3)) await cluster.join(id, true);
  await cluster.until('all are members', () => cluster.group('a').members.list().members.length === servers);
  for (const name of NAMES) await cluster.result(cluster.node('a').groups.add(name, { members, timeoutMs: 30_000 }));
  await cluster.run(5000);
  const copiesOf = (name: string): readonly GroupApi[] => ids.flatMap((id) => cluster.node(id).group(name) ?? []);
  const masters = NAMES.flatMap((name) => copiesOf(name).filter(({ master }) => master.view().self));
  const before = process.cpuUsage();
  for (let round = 0; round < ROUNDS; round++) {
    await cluster.results(masters.map(({ proposals }) => proposals.submit(VALUE)));
  }
  const { user, system } = process.cpuUsage(before);
  return (user + system) / 1000 / (ROUNDS * masters.length);
}
