// Every follower gets each instance once and in order. An acknowledged value is in the log once, one with the outcome none never.
import type { Commit } from '../../../packages/client/src/index.js';
import { post } from '../../cluster/load.js';
import type { NodeProcess } from '../../cluster/node-process.js';
import type { Workload } from '../scene.js';

type Outcome = 'acknowledged' | 'none' | 'unknown';

const TRIES_MAX = 4;

export const log: Workload = async (scene) => {
  const { random, cluster, story } = scene;
  const outcomes = new Map<string, Outcome>();
  const followers: Commit[][] = [[], []];

  const anyNode = (): Partial<NodeProcess> => cluster.nodes[random.below(cluster.nodes.length)] ?? {};
  // Plain HTTP: a request is repeated with its idempotency key through any node until an answer tells its outcome.
  scene.clients(3, 'writer', async (_, name) => {
    const value = `value-${outcomes.size}`;
    outcomes.set(value, 'unknown');
    let { id = '', url = '' } = anyNode();
    for (let tries = 1; tries <= TRIES_MAX && outcomes.get(value) === 'unknown'; tries++) {
      if (random.below(2) === 0) ({ id = '', url = '' } = anyNode());
      const abortMs = 300 + random.below(2000);
      // A node may still try when the client has given up.
      const timeoutMs = random.below(2) === 0 ? abortMs : 10_000;
      const answer = await post(url, JSON.stringify(value), value, timeoutMs, abortMs + 500 - timeoutMs);
      // Only an answer speaks of the earlier attempts, too.
      const isAnswer = answer.type === 'acknowledged' || /^\d/.test(answer.code);
      if (isAnswer || tries === 1) outcomes.set(value, answer.type);
      story.add(name, `proposes ${value} through ${id}: ${answer.type}${isAnswer ? '' : ` ${answer.code}`}`);
    }
  });
  for (const [index, commits] of followers.entries()) {
    scene.background(`follower-${index + 1}`, async (paxmesh) => {
      for await (const commit of paxmesh.follow({ from: 'earliest' })) commits.push(commit);
    });
  }
  await scene.quiet();

  const [first = [], second = []] = followers;
  const ids = first.map(({ instanceId }) => instanceId);
  const instances = new Map<unknown, number[]>();
  for (const { instanceId, values } of first) {
    for (const { value } of values) instances.set(value, [...(instances.get(value) ?? []), instanceId]);
  }
  for (const [index, id] of ids.entries()) {
    scene.check(index === 0 || id > (ids[index - 1] ?? id), `instance ${id} follows ${ids[index - 1]}`, 'follower-1');
    scene.check(
      second[index]?.instanceId === id,
      `follower-2 got ${second[index]?.instanceId} in place of ${id}`,
      'follower-2',
    );
  }
  for (const [value, outcome] of outcomes) {
    const count = instances.get(value)?.length ?? 0;
    const wanted = { acknowledged: [1], none: [0], unknown: [0, 1] }[outcome];
    scene.check(wanted.includes(count), `the log has ${value} ${count} times, and its outcome is ${outcome}`, value);
  }
};
