// Values stay readable when servers are removed or replaced as docs/operations says, however long their copies take.
import { FORGOTTEN_AFTER } from '../../../src/engine/limits.js';
import { pause } from '../../cluster/node-process.js';
import { KeptValues, STAYS_READABLE } from '../kept-values.js';
import { GONE_MS, GRACE_MS, type Operator, withOwnFaults } from '../operator.js';

const MEGABYTE = 1024 * 1024;
const FORGOTTEN_MS = FORGOTTEN_AFTER * GONE_MS;

/** Writes values, and makes their copy to these servers take about this time. Returns their size. */
async function prepare(operator: Operator, values: KeptValues, to: Iterable<string>, copyMs: number): Promise<number> {
  const { random } = operator.scene;
  const bytes = random.between(0.5, 2) * MEGABYTE;
  await values.write('a', 20 + random.below(40), bytes);
  const members = (await operator.members('a', values.group)) ?? [];
  const hosts = operator.running.filter((id) => members.some((member) => member.id === id));
  if (!operator.oneIn(4)) await values.checkpoint(hosts);
  operator.slowDown(to, (1000 * bytes) / copyMs);
  values.use();
  return bytes;
}

async function isMember(operator: Operator, id: string, at: string, group: string): Promise<boolean> {
  return (await operator.members(at, group))?.some((member) => member.id === id) ?? true;
}

/** "Shrink" in many-servers.md. */
async function shrink(operator: Operator): Promise<void> {
  const { random } = operator.scene;
  await operator.add('d');
  await operator.untilReady('d');
  const [leaving = '', other = ''] = operator.shuffled('bcd');
  const staying = [...'abcd'].filter((id) => id !== leaving);
  const values = await KeptValues.create(operator, STAYS_READABLE, operator.oneIn(4) ? [leaving, other] : [leaving]);
  const bytes = await prepare(operator, values, staying, random.between(5000, 20_000));
  operator.tell(`removes ${leaving}`);
  await operator.insist(`a DELETE /groups/main/members/${leaving}`, undefined, 404);
  // The vote may have moved by then, long before the values have.
  await operator.wait(5000);
  operator.slowDown(staying, (1000 * bytes) / random.between(30_000, 300_000));
  await operator.stop(leaving, operator.oneIn(4) ? random.below(GRACE_MS) : GRACE_MS);
  operator.relieve();
  // While the group needs its values, the server stays a member however long it's down, and the operator starts it again.
  const hasLeft = async () => !(await isMember(operator, leaving, 'a', values.group));
  if (!(await operator.within(hasLeft, 1.25 * FORGOTTEN_MS))) operator.start(leaving);
  await values.checkAll(staying);
}

/** Like `shrink`, but the operator waits for a copy of several minutes, so the server must have handed over all values when it ends. */
async function shrinkSlowly(operator: Operator): Promise<void> {
  const leaving = operator.pick([...'bc']);
  const staying = [...'abc'].filter((id) => id !== leaving);
  const values = await KeptValues.create(operator, STAYS_READABLE, [leaving]);
  const bytes = 10 * MEGABYTE;
  await values.write(leaving, 80, bytes);
  const copyMs = operator.scene.random.between(1.25, 1.5) * GRACE_MS;
  operator.slowDown(staying, (1000 * bytes) / copyMs);
  operator.tell(`removes ${leaving}`);
  await operator.insist(`a DELETE /groups/main/members/${leaving}`, undefined, 404);
  const hasStopped = await operator.stop(leaving, 2 * copyMs);
  values.check(hasStopped, () => `${leaving} doesn't finish its handover`);
  operator.relieve();
  await values.checkAll(staying);
}

/** "Replace a node" in members.md, after which a disk is lost. */
async function replace(operator: Operator): Promise<void> {
  const [old = '', lagging = '', third = ''] = [...operator.shuffled('bc'), 'a'];
  const values = await KeptValues.create(operator, STAYS_READABLE);
  const lags = operator.oneIn(2);
  if (lags) await operator.crash(lagging);
  const copyMs = operator.scene.random.between(2000, 30_000);
  await prepare(operator, values, lags ? ['d', lagging] : ['d'], copyMs);
  operator.start(lagging);
  const { url } = await operator.add('d', []);
  operator.tell(`replaces ${old} by d`);
  await operator.insist(`a POST /groups/main/members/${old}/replace`, { id: 'd', url }, 404);
  const hasLeft = async () => !(await isMember(operator, old, 'a', 'main'));
  if (!(await operator.within(hasLeft, 2 * copyMs))) operator.relieve();
  await operator.until(`${old} has left`, hasLeft);
  await operator.crash(old);
  const staying = ['d', lagging, third];
  const unlucky = operator.pick([third, ...staying]);
  await operator.loseDisk(unlucky);
  await operator.wait(5000);
  operator.start(unlucky);
  operator.relieve();
  await values.checkAll(staying);
}

/** "Replace servers" in many-servers.md: all old ones are stopped together, and never come back. */
async function renew(operator: Operator): Promise<void> {
  const members = operator.oneIn(2) ? operator.shuffled('abc').slice(operator.scene.random.below(3)) : undefined;
  const values = await KeptValues.create(operator, STAYS_READABLE, members);
  const copyMs = operator.scene.random.between(2000, 20_000);
  await prepare(operator, values, 'def', copyMs);
  const relief = pause(3 * copyMs).then(() => operator.relieve());
  for (const id of 'def') await operator.add(id);
  await operator.untilReady('def');
  await Promise.all([...'abc'].map((id) => operator.stop(id, GRACE_MS)));
  await relief;
  await values.checkAll([...'def']);
}

export const removals = withOwnFaults((operator) =>
  operator.pick([shrink, shrink, shrinkSlowly, replace, renew])(operator),
);
