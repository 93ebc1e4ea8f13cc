// Once the removal of a token has answered 204, no majority of its group accepts it, even if that group is cut off from `main`.
import { pause } from '../../cluster/node-process.js';
import { ENV, Servers } from '../../cluster/servers.js';
import type { Scene, Workload } from '../scene.js';

/** Each group is named after its servers. */
const GROUPS = ['a', 'b', 'c', 'abc'];
/** A removal that a server doesn't hear of ends after half of this time, so that several fit into one fault. */
const REMOVAL_MS = 2000;
/** A token lives for up to this long, so that faults begin after its group has heard of it. */
const LIFE_MS = 3000;

async function run(scene: Scene): Promise<void> {
  const { cluster, random, story } = scene;
  const servers = new Servers(cluster, scene.simulation);
  const anyServer = () => cluster.nodes[random.below(cluster.nodes.length)]?.id;
  /** Returns the servers of the group that accept the token. */
  const accepting = async (group: string, token: string): Promise<readonly string[]> => {
    const answers = [...group].map((id) => servers.attempt(`${id} GET /groups/${group}`, undefined, token));
    return (await Promise.all(answers)).flatMap(({ status }, index) => (status === 200 ? group.charAt(index) : []));
  };
  const removed: { readonly name: string; readonly group: string; readonly token: string }[] = [];
  const createAndRemove = async (group: string, name: string): Promise<void> => {
    const { token } = (await servers.attempt(`${anyServer()} POST /tokens`, { name, role: 'write', group })).answer;
    await pause(random.below(LIFE_MS));
    if (token === undefined) return;
    const call = `${anyServer()} DELETE /tokens?name=${name}&timeoutMs=${REMOVAL_MS}`;
    const { status, answer } = await servers.attempt(call);
    story.add(name, `${call}: ${status}`);
    if (status === 204 || answer.outcome === 'committed') removed.push({ name, group, token });
    const ids = status === 204 ? await accepting(group, token) : [];
    scene.check(2 * ids.length <= group.length, `${ids} accepted ${name} after its removal was confirmed`, name);
  };
  for (const group of GROUPS) {
    scene.client(`operator-${group}`, async () => {
      await servers.addEventually(group, group);
      // The first turn may begin after the faults have ended.
      for (let turn = 0; turn === 0 || scene.isBusy; turn++) await createAndRemove(group, `token-${group}-${turn}`);
    });
  }
  await scene.quiet();
  scene.check(removed.length > 0, 'no token was removed');
  for (const { name, group, token } of removed) {
    const ids = await accepting(group, token);
    scene.check(ids.length === 0, `${ids} accepted ${name} long after its removal`, name);
  }
}

export const tokens: Workload = Object.assign(run, { settings: () => ENV });
