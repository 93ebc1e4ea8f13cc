// The operations, each as docs/operations describes it.
import { MAIN } from '../../../src/state/system/groups.js';
import { pause } from '../../cluster/node-process.js';
import { takeCheckpoints } from '../kept-values.js';
import { GRACE_MS, type Operator } from '../operator.js';
import { GROUP, SERVERS_MIN, type Site, votersOf } from './site.js';
import { damageCheckpoints, recoverStore } from './stores.js';
import { BREAK_MS, type Troubles } from './troubles.js';
import type { Values } from './values.js';

const HAS_MOVED = 'a removed server exits with 0 once its groups have moved';
const DAY_MS = 86_400_000;
/** A change of members is answered within its timeout, even if the values are still being copied. */
const TIMEOUTS_MS = [400, 400, 10_000];
/** The other servers notice a power cut within this time. */
const NOTICED_MS = 3000;
const BACKUP_AGES_DAYS = [1, 6, 30, 400, 3650];

interface Context {
  readonly operator: Operator;
  readonly site: Site;
  readonly values: Values;
  readonly troubles: Troubles;
}

/** "A majority lost its disks" and "Groups on some of the servers" in recovery.md. The survivors have all values between them. */
async function recover({ operator, site, values, troubles }: Context): Promise<void> {
  await values.untilLearned();
  const first = site.any;
  const survivors = new Set([first]);
  for (const { members } of await site.groups()) {
    const voters = votersOf(members);
    if (!voters.some((id) => survivors.has(id))) survivors.add(operator.pick(voters));
  }
  await Promise.all(site.ids.map((id) => operator.crash(id)));
  operator.tell(`recovers ${first} from the store of ${[...survivors].join(' and ')}`);
  await recoverStore(operator, first, survivors.size > 1 ? [...survivors] : []);
  await site.keepOnly(first);
  troubles.begin();
  await site.startFrom(first);
}

/** "Restore" in backup.md. */
async function restore({ operator, site, troubles }: Context): Promise<void> {
  const { cluster, simulation } = operator.scene;
  const backup = await site.insist('GET /backup');
  // The groups have further to go from a server that didn't have them.
  const hosts = votersOf(await site.members(GROUP));
  const first = operator.pick([...site.ids.filter((id) => !hosts.includes(id)), site.any]);
  await cluster.killAll();
  await site.keepOnly(first);
  simulation.nodes.replaceDisk(cluster.node(first));
  const days = operator.pick(BACKUP_AGES_DAYS);
  simulation.world.skippedMs += days * DAY_MS;
  operator.tell(`restores a backup on ${first} that is ${days} days old`);
  await simulation.nodes.restore(cluster.node(first), backup.bytes);
  troubles.begin();
  await site.startFrom(first);
}

/** "Replace a node" in members.md, or "Grow" and "Shrink" in many-servers.md, for one server after the other. */
async function replaceAll(context: Context): Promise<void> {
  const { operator, site, troubles } = context;
  await beginWithClients(troubles);
  for (const old of operator.shuffled(site.ids)) {
    if (operator.oneIn(2) && votersOf(await site.members(MAIN)).includes(old)) await replace(context, old);
    else {
      if (site.ids.length <= SERVERS_MIN) await site.join();
      await shrink(context, old);
    }
  }
}

async function replace(context: Context, old: string): Promise<void> {
  const { operator, site } = context;
  const { id, url } = await site.add([]);
  operator.tell(`replaces ${old} by ${id}`);
  site.outside.add(old);
  await site.insist(`POST /groups/main/members/${old}/replace`, { id, url }, 404);
  await site.untilMembers(MAIN, `${id} instead of ${old}`, (members) => votersOf(members).includes(id));
  await site.untilReady(id);
  site.outside.delete(id);
  await shrink(context, old);
}

/** The disk is wiped as soon as the server has exited with 0. After any other end, the server is started again. */
async function shrink({ operator, site, values }: Context, id: string): Promise<void> {
  site.outside.add(id);
  await site.until(`${HAS_MOVED}, so ${id} must stop`, async () => {
    operator.start(id);
    await operator.insist(`${id} GET /../livez`);
    operator.tell(`removes ${id}`);
    await site.insist(`DELETE /groups/main/members/${id}?timeoutMs=${operator.pick(TIMEOUTS_MS)}`, undefined, 404);
    if (!operator.running.includes(id)) return 'it has crashed';
    return (await operator.stop(id, GRACE_MS)) ? null : operator.scene.cluster.node(id).stderr;
  });
  await values.checkOthersHaveAll(id);
  operator.tell(`wipes the disk of ${id}`);
  await site.discard(id);
  await site.until(`${HAS_MOVED}, so no group must need ${id}`, async () => {
    const role = (await site.members(MAIN)).find((member) => member.id === id)?.role;
    // It may have joined again after a crash.
    return role === undefined || role === 'standby' ? null : `it's still listed as ${role}`;
  });
}

/** "Shrink" in many-servers.md, for a server that has the group. */
async function remove(context: Context): Promise<void> {
  const { operator, site, troubles } = context;
  if (site.ids.length <= SERVERS_MIN) await site.join();
  const id = operator.pick(votersOf(await site.members(GROUP)));
  await beginWithClients(troubles);
  await shrink(context, id);
}

/** Moves the group to other servers, and then back to its former ones, or to one of those that have given it up. */
async function move({ operator, site, values, troubles }: Context): Promise<void> {
  const moveTo = async (members: readonly string[]): Promise<void> => {
    operator.tell(`moves ${GROUP} to ${members.join(' and ')}`);
    await site.insist(`PATCH /groups/${GROUP}?timeoutMs=${operator.pick(TIMEOUTS_MS)}`, { members });
    await site.untilMembers(GROUP, `only the voters ${members.join(' and ')}`, (all) => {
      const ids = all.filter(({ role }) => role !== 'standby').map(({ id }) => id);
      return ids.length === members.length && members.every((id) => votersOf(all).includes(id));
    });
  };
  const former = votersOf(await site.members(GROUP));
  const left = operator.pick(former);
  // If the other members stay, nothing has to be copied, so a server can lose the group in the middle of its own copy.
  const targets = (former.length > 1 && !operator.oneIn(4) ? former : site.ids).filter((id) => id !== left);
  const away = operator.shuffled(targets).slice(0, operator.pick([1, 2, 3]));
  await troubles.leaveBehind(left);
  // The server can't know of the damage until it sends the checkpoint, so a restart before that would need a backup.
  const isDamaged = former.length === 1 && troubles.behind === null && operator.oneIn(3);
  if (isDamaged) {
    await takeCheckpoints(operator, `/groups/${GROUP}`, former);
    damageCheckpoints(operator, left, GROUP);
  }
  troubles.begin({ mayCrash: !isDamaged });
  troubles.startClients();
  await (operator.oneIn(4) ? values.untilComplete() : troubles.untilBreak());
  // The group can also be moved away because that server is down, which then still has whatever its unfinished copy left behind.
  const isDown = former.length >= SERVERS_MIN && !operator.oneIn(3);
  if (isDown) {
    await pause(BREAK_MS);
    await operator.crash(left);
    await pause(NOTICED_MS);
  }
  await moveTo(away);
  operator.start(left);
  if (isDown || operator.oneIn(2)) await values.untilComplete();
  await moveTo(operator.oneIn(2) ? former : [left]);
}

/** "One node lost its disk" in recovery.md, after a power cut of several servers. */
async function loseDisk({ operator, site, troubles }: Context): Promise<void> {
  const groups = await site.groups();
  await troubles.leaveBehind();
  const [unlucky] = operator
    .shuffled(site.ids)
    .filter((id) =>
      groups.every(
        ({ members }) => votersOf(members).length >= SERVERS_MIN || !members.some((member) => member.id === id),
      ),
    );
  const others = operator.shuffled(site.ids.filter((id) => id !== unlucky));
  const down = others.slice(operator.scene.random.below(others.length));
  // If each server has a group that wouldn't survive the loss, there's only the power cut.
  const lost = unlucky === undefined ? [] : [unlucky];
  // A new disk has space.
  if (unlucky === troubles.behind) operator.freeDisks();
  await Promise.all([...lost.map((id) => operator.loseDisk(id)), ...down.map((id) => operator.crash(id))]);
  for (const id of lost) site.unsetSoleMember(id);
  troubles.begin();
  troubles.startClients();
  for (const id of operator.shuffled([...lost, ...down])) {
    await operator.wait(2000);
    operator.start(id);
  }
  // Otherwise, the others readmit it after half a minute.
  if (operator.oneIn(4)) return;
  for (const id of lost) await site.insist(`POST /groups/main/members/${id}/readmit`, undefined, 404, 409);
}

async function beginWithClients(troubles: Troubles): Promise<void> {
  await troubles.leaveBehind();
  troubles.begin();
  troubles.startClients();
}

export const PROCEDURES: Readonly<Record<string, (context: Context) => Promise<void>>> = {
  recover,
  restore,
  replace: replaceAll,
  move,
  remove,
  'lose-disk': loseDisk,
};

/** These create a new cluster, which must then be like any other. */
export const NEW_CLUSTERS: readonly string[] = ['recover', 'restore'];
