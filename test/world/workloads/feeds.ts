// A feed or watch that stays open gets every commit, even on a node that is cut off or can't use its store. A node without links sends
// no bookmarks.
import { FORGOTTEN_AFTER } from '../../../src/engine/limits.js';
import { pause } from '../../cluster/node-process.js';
import { trimLog } from '../kept-values.js';
import { type Operator, readFeed, withOwnFaults } from '../operator.js';
import type { Workload } from '../scene.js';

const RULE = 'an open feed gets every commit';
/** A node ends its feeds 15 seconds after it has noticed that it can't learn of commits. */
const LATE_MS_MAX = 22_000;
/** A node has noticed by then that its links are silent. */
const NOTICED_MS = 2000;
const FAULTS_MAX = 2;
const FAULT_MS_MAX = 45_000;
/**
 * A standby must not be removed during the faults, because all servers are expected to serve feeds again after them. A fault can
 * begin before the links have recovered from the previous one, so the master might miss a server for all of them together.
 */
const GONE_MS = (FAULTS_MAX * FAULT_MS_MAX + 15_000) / FORGOTTEN_AFTER;
const KEEP_BYTES = 1024 ** 3;
const FEEDS = ['events?from=now', 'kv?prefix=k/&watch=true', 'streams/orders?from=now&watch=true'];

interface Write {
  readonly mark: string;
  readonly sentAt: number;
  readonly acknowledgedAt: number;
}

interface Feed {
  readonly name: string;
  readonly openedAt: number;
  readonly marks: Set<string>;
}

/** Returns when the fault is over. `alone` has the time since which a server has no links. */
async function fault(operator: Operator, alone: Map<string, number>): Promise<void> {
  const { scene } = operator;
  const [id = '', other = ''] = operator.shuffled(operator.running);
  const disk = operator.diskOf(id);
  const { capacity } = disk;
  const cutOff = (): void => {
    operator.cutOff(id);
    alone.set(id, scene.now);
  };
  operator.pick([
    cutOff,
    cutOff,
    () => operator.cutOff([id, other]),
    () => {
      operator.tell(`${id} cannot reach ${other}`);
      scene.simulation.network.stop(id, other);
    },
    () => {
      operator.tell(`the disk of ${id} takes nothing`);
      disk.capacity = 0;
    },
  ])();
  await pause(scene.random.between(0.2, 1) * FAULT_MS_MAX);
  alone.clear();
  disk.capacity = capacity;
  operator.reconnect();
}

async function run(operator: Operator): Promise<void> {
  const { scene } = operator;
  if (operator.oneIn(2)) await (await operator.add('d')).untilReady();
  const group = operator.pick(['main', 'acme', 'acme']);
  const members = operator.oneIn(2) ? operator.shuffled(operator.running).slice(0, 3) : undefined;
  if (group !== 'main') await operator.insist('a POST /groups', { name: group, members }, 409);
  operator.tell(`the feeds follow ${group}, on ${(group !== 'main' && members?.join(' and ')) || 'all servers'}`);
  await operator.insist(`a POST /groups/${group}/streams/orders`, ['first']);
  const writes: Write[] = [];
  const open = new Set<Feed>();
  const alone = new Map<string, number>();
  /** The feeds that got a bookmark from a node without links. */
  const blind: string[] = [];
  let isBusy = true;
  let count = 0;

  for (const id of operator.running) {
    for (const path of FEEDS) {
      const name = `${path} on ${id}`;
      scene.background(name, async () => {
        for (; ; await pause(1000 + scene.random.below(4000))) {
          const response = await operator.servers.send(`${id} GET /groups/${group}/${path}`).catch(() => null);
          if (response === null) continue;
          const feed = { name, openedAt: scene.now, marks: new Set<string>() };
          if (response.ok) open.add(feed);
          await readFeed(response, (text) => {
            for (const mark of text.match(/commit-\d+;/g) ?? []) feed.marks.add(mark);
            const isBlind = scene.now > (alone.get(id) ?? Number.POSITIVE_INFINITY) + NOTICED_MS;
            if (isBlind && text.includes('"bookmark"')) blind.push(name);
          });
          if (open.delete(feed)) scene.story.add(name, 'ends');
        }
      });
    }
  }
  scene.background('writer', async () => {
    for (; isBusy; await operator.wait(2000)) {
      const mark = `commit-${++count};`;
      const value = mark.padEnd(scene.random.below(30_000), 'v');
      const then = [{ put: { key: `k/${count}`, value: mark } }, { append: { stream: 'orders', value } }];
      const sentAt = scene.now;
      const call = `${operator.pick(operator.running)} POST /groups/${group}/kv`;
      const { status } = await operator.attempt(call, { then }, 1000);
      if (status === 200) writes.push({ mark, sentAt, acknowledgedAt: scene.now });
    }
  });
  const check = (lateMsMax: number): void => {
    for (const { name, openedAt, marks } of open) {
      const due = writes.filter(
        ({ sentAt, acknowledgedAt }) => sentAt > openedAt && acknowledgedAt + lateMsMax < scene.now,
      );
      const missed = due.find(({ mark }) => !marks.has(mark));
      const seconds = Math.round((scene.now - (missed?.acknowledgedAt ?? 0)) / 1000);
      scene.check(missed === undefined, `${RULE}: ${name} is open, and lacks ${missed?.mark} after ${seconds} s`, name);
    }
  };
  scene.background('checker', async () => {
    for (; ; await pause(1000)) check(LATE_MS_MAX);
  });

  // The first values of the stream are moved while the feeds are open.
  const events = await trimLog(operator, group, (group !== 'main' && members) || operator.running.slice(0, 3));
  await operator.insist(`a PATCH ${events.path}/retention`, { keepBytes: KEEP_BYTES });
  for (let left = 1 + scene.random.below(FAULTS_MAX); left > 0; left--) {
    await operator.wait(5000);
    await fault(operator, alone);
  }
  await operator.wait(5000);
  isBusy = false;
  await pause(LATE_MS_MAX + NOTICED_MS);
  scene.check(writes.length > 0, 'nothing was written');
  scene.check(open.size === operator.running.length * FEEDS.length, `only ${open.size} feeds are open in the end`);
  scene.check(blind.length === 0, `${RULE}: ${blind[0]} got a bookmark while its node had no links`);
  await events.verifyOn(operator.running);
}

export const feeds: Workload = Object.assign(withOwnFaults(run), { goneMs: GONE_MS });
