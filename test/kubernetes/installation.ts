// One of the manifests in `deploy`, installed in its own namespace beside a pod that keeps it under load.
import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { Container, Node, Pod } from 'kubernetes-types/core/v1.js';
import { parseAllDocuments } from 'yaml';
import type { MembersView } from '../../src/engine/views.js';
import type { Methods } from './load.js';
import { isReady, type Namespace, WAIT_SECONDS, waitUntil } from './namespace.js';

const DEPLOY = fileURLToPath(new URL('deploy', import.meta.resolve('#package.json')));
/** Smaller than in the manifests, so that five pods fit on a laptop. */
const REQUESTS = { cpu: '100m', memory: '256Mi' };
const PROBLEMS_SHOWN = 10;
/** The port on which the load receives the test's calls. It only listens on the pod's loopback address. */
const CONTROL_PORT = 8080;
/** Passes one call to the load. `kubectl exec` works on every cluster, whereas firewalls often block the API server's proxy. */
const CALL = `
  const response = await fetch('http://127.0.0.1:${CONTROL_PORT}', { method: 'POST', body: process.argv[1] });
  (response.ok ? process.stdout : process.stderr).write(await response.text());
  process.exitCode = response.ok ? 0 : 1;
`;

export interface Step {
  readonly name: string;
  /** Whether every write must succeed, even without retries. */
  readonly isSeamless?: boolean;
  /** Can return a remark for the report. The step ends when three pods are ready, and all of them vote. */
  run(installation: Installation): Promise<string | undefined> | Promise<void>;
}

export interface Plan {
  /** A file in `deploy`. */
  readonly manifest: string;
  /** Its StatefulSet or Deployment, as kubectl names it. */
  readonly workload: string;
  readonly steps: readonly Step[];
}

export class Installation {
  readonly namespace: Namespace;
  readonly plan: Plan;
  readonly #image: string;

  constructor(namespace: Namespace, plan: Plan, image: string) {
    this.namespace = namespace;
    this.plan = plan;
    this.#image = image;
  }

  /** Creates the secret with these additional settings, applies the manifest and starts the load. */
  async install(settings: Readonly<Record<string, string>>): Promise<void> {
    const token = randomBytes(24).toString('hex');
    const stringData = {
      PAXMESH_TOKEN: token,
      PAXMESH_TOKENS: `ops:admin:${token}`,
      PAXMESH_CLUSTER_SECRET: randomBytes(32).toString('hex'),
      ...settings,
    };
    const secret = { apiVersion: 'v1', kind: 'Secret', metadata: { name: 'paxmesh' }, stringData };
    await this.namespace.apply([secret, ...loadManifests(this.#image)]);
    await this.apply(this.plan.manifest);
    await this.untilPodIsReady('load');
    await this.settle();
    await this.call('start');
  }

  /** Applies a file of `deploy`, with the image under test and smaller requests. `edit` can change its text. */
  async apply(file: string, edit = (yaml: string) => yaml): Promise<void> {
    const yaml = edit(readFileSync(join(DEPLOY, file), 'utf8'));
    const manifests = parseAllDocuments(yaml).map((document) => document.toJS());
    const hasFewHosts = (await this.countHosts()) < 3;
    for (const { kind, spec } of manifests) {
      const pod = kind === 'Pod' ? spec : spec.template?.spec;
      if (pod === undefined) continue;
      if (hasFewHosts) pod.affinity = undefined;
      for (const container of pod.containers as Container[]) {
        container.image = this.#image;
        container.resources = { ...container.resources, requests: REQUESTS };
      }
    }
    await this.namespace.apply(manifests);
  }

  /** Returns the number of machines that accept ordinary pods. */
  async countHosts(): Promise<number> {
    const hosts = await this.namespace.list<Node>('nodes');
    return hosts.filter(({ spec }) => (spec?.taints ?? []).every(({ effect }) => effect === 'PreferNoSchedule')).length;
  }

  /** Calls a method of load.ts. */
  async call<Name extends keyof Methods>(
    name: Name,
    ...args: Parameters<Methods[Name]>
  ): Promise<Awaited<ReturnType<Methods[Name]>>> {
    return JSON.parse(String(await this.namespace.kubectl(['exec', 'load', '--', ...callCommand(name, ...args)])));
  }

  /** Reads every value through every pod, and returns the number of acknowledged ones. Throws if any is wrong. */
  async compare(): Promise<number> {
    const addresses = (await this.namespace.pods()).map(({ status }) => status?.podIP ?? '');
    const urls = addresses.map((address) => `http://${address.includes(':') ? `[${address}]` : address}:7001`);
    const { compared, problems } = await this.call('compare', urls);
    if (problems.length === 0) return compared;
    throw new Error([`${problems.length} values are wrong`, ...problems.slice(0, PROBLEMS_SHOWN)].join('\n'));
  }

  /** Runs the command `paxmesh` in the load's pod, from where it reaches the nodes through their Service. */
  paxmesh(commandLine: string, input?: Buffer): Promise<Buffer> {
    return this.namespace.run(`exec --stdin load -- paxmesh ${commandLine}`, input);
  }

  async members(): Promise<MembersView> {
    return JSON.parse(String(await this.paxmesh('members --json')));
  }

  async scale(replicas: number): Promise<void> {
    await this.namespace.run(`scale ${this.plan.workload} --replicas ${replicas}`);
    const isDone = (pods: readonly Pod[]) => pods.length === replicas && pods.every(isReady);
    await this.namespace.untilPods(`exactly ${replicas} pods run`, isDone);
  }

  /** Waits until the rollout has ended, the old pods are gone, and the cluster has this many healthy voters and no other members. */
  async settle(voters = 3): Promise<void> {
    await this.namespace.run(`rollout status ${this.plan.workload} --timeout ${WAIT_SECONDS}s`);
    const isDone = (pods: readonly Pod[]) => pods.length === voters && pods.every(isReady);
    await this.namespace.untilPods(`exactly ${voters} pods run`, isDone);
    await this.paxmesh(`status --wait ${WAIT_SECONDS}s`);
    await waitUntil(`the cluster has ${voters} voters`, async () => {
      const { members } = await this.members();
      const healthy = members.filter(
        ({ role, live, needsReadmission }) => role === 'voter' && live && !needsReadmission,
      );
      return members.length === voters && healthy.length === voters;
    });
  }

  async untilPodIsReady(name: string): Promise<void> {
    await this.namespace.run(`wait pod/${name} --for condition=Ready --timeout ${WAIT_SECONDS}s`);
  }
}

function callCommand(name: keyof Methods, ...args: readonly unknown[]): string[] {
  return ['node', '--input-type=module', '--eval', CALL, JSON.stringify([name, ...args])];
}

/** Returns the pod that runs load.ts, and the ConfigMap with its code. */
function loadManifests(image: string): object[] {
  const files = ['load.js', 'comparison.js'].map((name) => [
    name,
    readFileSync(join(import.meta.dirname, name), 'utf8'),
  ]);
  const pod: Pod = {
    apiVersion: 'v1',
    kind: 'Pod',
    // The acknowledgments are only in its memory, so it must be neither restarted nor moved by an autoscaler.
    metadata: {
      name: 'load',
      annotations: { 'cluster-autoscaler.kubernetes.io/safe-to-evict': 'false', 'karpenter.sh/do-not-disrupt': 'true' },
    },
    spec: {
      restartPolicy: 'Never',
      securityContext: { runAsNonRoot: true, seccompProfile: { type: 'RuntimeDefault' } },
      containers: [
        {
          name: 'load',
          image,
          // Below /app, its imports find the packages of the image.
          args: ['node', '/app/load/load.js'],
          envFrom: [{ secretRef: { name: 'paxmesh' } }],
          env: [
            { name: 'PAXMESH_URL', value: 'http://paxmesh:7001' },
            { name: 'CONTROL_PORT', value: String(CONTROL_PORT) },
          ],
          startupProbe: {
            exec: { command: callCommand('ping') },
            periodSeconds: 2,
            timeoutSeconds: 10,
            failureThreshold: 60,
          },
          resources: { requests: REQUESTS },
          securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: ['ALL'] } },
          volumeMounts: [{ name: 'code', mountPath: '/app/load' }],
        },
      ],
      volumes: [{ name: 'code', configMap: { name: 'load' } }],
    },
  };
  return [{ apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'load' }, data: Object.fromEntries(files) }, pod];
}
