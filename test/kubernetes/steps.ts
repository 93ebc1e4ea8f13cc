// What happens to each manifest. The operator's steps are those of docs/operations/kubernetes.md and without-disks.md.
import assert from 'node:assert/strict';
import { setTimeout as pause } from 'node:timers/promises';
import type { Pod } from 'kubernetes-types/core/v1.js';
import type { MasterView } from '../../src/engine/views.js';
import type { Installation, Plan, Step } from './installation.js';
import { isReady, type Namespace, restartsOf, secondsToReady, WAIT_SECONDS, waitUntil } from './namespace.js';

/**
 * Turns the image into a bad version, which starts normally and crashes as soon as its node connects to a peer. That's worse for a pool
 * than a crash at startup, because the process is ready before it has a node, so an old pod is already stopping by then.
 */
const CRASH = `
  import { subscribe } from 'node:diagnostics_channel';
  subscribe('http.client.request.start', ({ request }) => request.path.endsWith('/mesh') && process.exit(1));
`;
/** The time that a bad deploy gets to replace further pods, after its first pod has crashed twice. */
const BAD_DEPLOY_MS = 20_000;

/**
 * Ends the node's process without any cleanup, like kill -9. The first process of a container ignores a SIGKILL from within it, so this
 * opens its inspector instead. The process exits once the inspector is disconnected.
 */
const KILL = `
  process.kill(1, 'SIGUSR1');
  let targets = null;
  while (targets === null) targets = await fetch('http://127.0.0.1:9229/json').then((answer) => answer.json(), () => null);
  const socket = new WebSocket(targets[0].webSocketDebuggerUrl);
  const call = { id: 1, method: 'Runtime.evaluate', params: { expression: 'setTimeout(() => process.reallyExit(137), 2000)' } };
  socket.onopen = () => socket.send(JSON.stringify(call));
  socket.onmessage = () => process.exit();
`;

const rollingRestart: Step = {
  name: 'a rolling restart',
  isSeamless: true,
  async run(installation) {
    const { namespace, plan } = installation;
    await namespace.run(`rollout restart ${plan.workload}`);
    await installation.settle();
    return `the slowest pod was ready after ${Math.max(...(await namespace.pods()).map(secondsToReady))} s`;
  },
};

async function podOfMaster(installation: Installation): Promise<string> {
  const { node }: MasterView = JSON.parse(String(await installation.paxmesh('master --json')));
  const { members } = await installation.members();
  const url = members.find(({ id }) => id === node)?.url;
  // A StatefulSet's nodes are named after their pods, and a pool's nodes have the addresses of theirs.
  const pod = (await installation.namespace.pods()).find(
    ({ metadata, status }) => metadata?.name === node || url?.replace(/[[\]]/g, '') === `http://${status?.podIP}:7001`,
  );
  return pod?.metadata?.name ?? assert.fail(`no pod runs the master ${node} at ${url}`);
}

const killedProcess: Step = {
  name: "the master's process is killed",
  async run(installation) {
    const { namespace } = installation;
    const name = await podOfMaster(installation);
    const restartsIn = (pods: readonly Pod[]) => pods.reduce((sum, pod) => sum + restartsOf(pod), 0);
    const before = restartsIn(await namespace.pods());
    await namespace.kubectl(['exec', name, '--', 'node', '--input-type=module', '--eval', KILL]);
    await namespace.untilPods(`${name} is restarted`, (pods) => restartsIn(pods) > before);
  },
};

/** Kubernetes starts the replacement without waiting for the old pod to stop, so both can run for a moment. */
const deletedPod: Step = {
  name: "the master's pod is deleted by force",
  async run(installation) {
    await installation.namespace.run(`delete pod ${await podOfMaster(installation)} --grace-period 0 --force`);
  },
};

const badDeploy: Step = {
  name: 'a bad deploy, and its rollback',
  async run(installation) {
    const { namespace, plan } = installation;
    const preload = `--import=data:text/javascript;base64,${btoa(CRASH)}`;
    await namespace.run(`set env ${plan.workload} NODE_OPTIONS=${preload}`);
    await namespace.untilPods('a pod has crashed twice', (pods) => pods.some((pod) => restartsOf(pod) >= 2));
    await pause(BAD_DEPLOY_MS);
    const good = (await namespace.pods()).filter(({ spec }) => !JSON.stringify(spec).includes(preload));
    assert.ok(good.filter(isReady).length >= 2, 'the bad version has stopped more than one of the old pods');
    await installation.paxmesh('kv put during-the-bad-deploy true');
    await namespace.run(`rollout undo ${plan.workload}`);
    await installation.settle();
    await installation.paxmesh('kv get during-the-bad-deploy');
  },
};

const scaleToZero: Step = {
  name: 'scaling to zero and back',
  async run(installation) {
    await installation.scale(0);
    await installation.scale(3);
  },
};

/** Takes a backup, and stops all pods. Values that are written in between needn't survive. */
async function backUpAndStop(installation: Installation): Promise<Buffer> {
  await installation.call('markSaved');
  const backup = await installation.namespace.run(`exec ${installation.plan.workload} -- paxmesh backup -`);
  await installation.scale(0);
  await installation.call('forgetUnsaved');
  return backup;
}

/** Lets `repair` work on the survivor's volume in the pod `offline`, and rebuilds the cluster from it. All nodes must be stopped. */
async function rebuild(
  installation: Installation,
  survivor: string,
  repair: (namespace: Namespace) => Promise<unknown>,
): Promise<void> {
  const { namespace } = installation;
  await installation.apply('kubernetes.offline.yaml', (yaml) => yaml.replaceAll('paxmesh-0', survivor));
  await installation.untilPodIsReady('offline');
  await repair(namespace);
  await namespace.run('delete pod offline');
  await namespace.run(`delete pvc --selector app=paxmesh --field-selector metadata.name!=data-${survivor}`);
  await installation.scale(3);
}

export const STATEFUL_SET: Plan = {
  manifest: 'kubernetes.yaml',
  workload: 'statefulset/paxmesh',
  steps: [
    rollingRestart,
    killedProcess,
    deletedPod,
    {
      name: 'a lost volume',
      async run({ namespace }) {
        await namespace.run('delete pvc data-paxmesh-1 --wait=false');
        await namespace.run(`delete pod paxmesh-1 --timeout ${WAIT_SECONDS}s`);
      },
    },
    {
      name: 'scaling to five pods at once, and back',
      isSeamless: true,
      async run(installation) {
        const { namespace, plan } = installation;
        if ((await installation.countHosts()) < 5) {
          await namespace.patch(plan.workload, { spec: { template: { spec: { affinity: null } } } });
          await installation.settle();
        }
        await installation.scale(5);
        await installation.paxmesh('members --voters 5');
        await installation.settle(5);
        await installation.compare();
        await installation.scale(3);
        await installation.paxmesh('members remove paxmesh-4');
        await installation.paxmesh('members remove paxmesh-3');
        await namespace.run('delete pvc data-paxmesh-3 data-paxmesh-4');
      },
    },
    { ...badDeploy, isSeamless: true },
    scaleToZero,
    {
      name: 'a backup and a restore',
      async run(installation) {
        const backup = await backUpAndStop(installation);
        await rebuild(installation, 'paxmesh-0', async (namespace) => {
          await namespace.run('exec offline -- mv -T store store.old');
          await namespace.run('exec --stdin offline -- paxmesh restore -', backup);
        });
      },
    },
    {
      name: 'a recovery from one volume',
      async run(installation) {
        const { namespace, plan } = installation;
        await installation.scale(2);
        await installation.call('markSaved');
        // A linearizable read makes sure that the survivor has everything up to the mark.
        await namespace.run('exec paxmesh-1 -- paxmesh streams list');
        // With a node down, the other two wait for it before they stop, until one of them is ended.
        await namespace.run(`scale ${plan.workload} --replicas 0`);
        await namespace.kubectl(['exec', 'paxmesh-0', '--', 'sh', '-c', 'kill 1']);
        await installation.scale(0);
        await installation.call('forgetUnsaved');
        await rebuild(installation, 'paxmesh-1', (namespace) =>
          namespace.run('exec offline -- paxmesh recover --yes-lose-data'),
        );
      },
    },
  ],
};

export const POOL: Plan = {
  manifest: 'kubernetes.pool.yaml',
  workload: 'deployment/paxmesh',
  steps: [
    rollingRestart,
    killedProcess,
    deletedPod,
    {
      name: 'an emptied Redis',
      async run(installation) {
        const { version } = await installation.members();
        await installation.call('deleteKeys', keysOf(installation, 'b'));
        await waitUntil('the node is readmitted', async () => (await installation.members()).version > version);
      },
    },
    {
      name: 'scaling to five pods, and back',
      isSeamless: true,
      async run(installation) {
        await installation.scale(5);
        await installation.scale(3);
      },
    },
    badDeploy,
    {
      name: 'a surge that replaces all pods at once',
      isSeamless: true,
      async run(installation) {
        const { namespace, plan } = installation;
        await namespace.patch(plan.workload, { spec: { strategy: { rollingUpdate: { maxSurge: '100%' } } } });
        await namespace.run(`rollout restart ${plan.workload}`);
      },
    },
    scaleToZero,
    {
      name: 'a backup and a restore',
      async run(installation) {
        const backup = await backUpAndStop(installation);
        await installation.call('deleteKeys', keysOf(installation));
        await installation.paxmesh('restore -', backup);
        await installation.scale(3);
      },
    },
  ],
};

/** Returns the pattern of the Redis keys of one node, or of all. The pool is named after its namespace, so others' keys never match. */
export function keysOf({ namespace }: Installation, node = '*'): string {
  return `paxmesh:{${namespace.name}/${node}}:*`;
}
