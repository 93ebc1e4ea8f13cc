// npm run test:kubernetes
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import type { StorageClass } from 'kubernetes-types/storage/v1.js';
import { fail, parseOptions, print } from '../../scripts/program.js';
import { messageOf } from '../../src/base/message-of.js';
import { Installation, type Plan, type Step } from './installation.js';
import type { Figures } from './load.js';
import { Namespace, WAIT_SECONDS } from './namespace.js';
import { keysOf, POOL, STATEFUL_SET } from './steps.js';

const USAGE = `usage: npm run test:kubernetes -- --context NAME --image IMAGE [--redis URLS]

Installs deploy/kubernetes.yaml on a real cluster, and keeps five writers and a consumer running through a rolling restart, a killed
pod, a lost volume, scaling, a bad deploy with its rollback, and a backup and restore. After each step, every acknowledged value is
read through every pod. A run takes about ten minutes for each manifest.

  --context NAME  a context of kubectl, whose cluster has a default storage class. It must be allowed to create namespaces, and
                  to list nodes and storage classes.
  --image IMAGE   an image that was built from the Dockerfile, and that the cluster can pull
  --redis URLS    also tests deploy/kubernetes.pool.yaml, with these three addresses as its PAXMESH_STORE. The pods must be able
                  to reach them, and to run all commands. The test only touches its own keys.

Each manifest gets a new namespace, which is deleted unless a step fails. Volumes stay if their storage class retains them. The pods
request less CPU and memory than in the manifests, and their anti-affinity is dropped when there are more of them than hosts.`;

const DEFAULT_CLASS = 'storageclass.kubernetes.io/is-default-class';

const options = parseOptions(USAGE, {
  context: { type: 'string' },
  image: { type: 'string' },
  redis: { type: 'string' },
});
const context = options.context ?? fail('name a context of kubectl with --context; see --help');
const image = options.image ?? fail('name the image to test with --image; see --help');
const redisUrls = options.redis?.split(',').map((url) => url.trim());
if (
  redisUrls !== undefined &&
  (redisUrls.length !== 3 || !redisUrls.every((url) => /^rediss?:/.test(url) && URL.canParse(url)))
)
  fail(
    '--redis needs three redis:// or rediss:// URLs, separated by commas; to use a single Redis, list it three times',
  );
if (spawnSync('kubectl', ['version', '--client']).status !== 0) fail('kubectl is not installed');

const classes = await new Namespace(context, 'default')
  .list<StorageClass>('storageclasses')
  .catch((error) => fail(messageOf(error)));
if (!classes.some(({ metadata }) => metadata?.annotations?.[DEFAULT_CLASS] === 'true'))
  fail(`the cluster of ${context} has no default storage class, so the pods would get no volumes`);

const hasPassed = (await test(STATEFUL_SET)) && (redisUrls === undefined || (await test(POOL, redisUrls)));
print(hasPassed ? '\nPASSED' : '\nFAILED');
process.exitCode = hasPassed ? 0 : 1;

/** Runs all steps of a plan in a new namespace, and returns whether they passed. */
async function test(plan: Plan, redis?: readonly string[]): Promise<boolean> {
  const namespace = new Namespace(context, `paxmesh-test-${randomBytes(3).toString('hex')}`);
  const installation = new Installation(namespace, plan, image);
  const explainCleanup = () => {
    print('To clean up, run these commands, and wait until the pods are gone before the second one:');
    print(`  ${namespace.command} delete ${plan.workload}`);
    print(`  ${namespace.command} delete namespace ${namespace.name}`);
    if (redis !== undefined) print(`Then delete the keys ${keysOf(installation)} from Redis.`);
  };
  const interrupt = () => {
    explainCleanup();
    process.exit(130);
  };
  print(`\ndeploy/${plan.manifest}, in the namespace ${namespace.name}`);
  process.once('SIGINT', interrupt);
  try {
    await namespace.run(`create namespace ${namespace.name}`);
    const settings =
      redis === undefined ? {} : { PAXMESH_STORE: redis.map((url) => named(url, namespace.name)).join() };
    const install: Step = { name: 'the installation', isSeamless: true, run: () => installation.install(settings) };
    for (const step of [install, ...plan.steps]) await runStep(installation, step);
    // With running pods, Kubernetes would keep the namespace for half of their grace period.
    await installation.scale(0);
    if (redis !== undefined) {
      await installation.call('deleteKeys', keysOf(installation));
      await installation.call('deleteFunctions', `paxmesh_${namespace.name.replaceAll('-', '_')}_NODE_*`);
    }
    await namespace.run(`delete namespace ${namespace.name} --timeout ${WAIT_SECONDS}s`);
    return true;
  } catch (error) {
    print(`    failed: ${messageOf(error)}\n`);
    print(await namespace.run('get pods').then(String, messageOf));
    print(`The namespace is kept. To read the log of a pod, run ${namespace.command} logs POD`);
    explainCleanup();
    return false;
  } finally {
    process.off('SIGINT', interrupt);
  }
}

async function runStep(installation: Installation, step: Step): Promise<void> {
  print(`  ${step.name}`);
  const startedAt = performance.now();
  const remark = await step.run(installation);
  await installation.settle();
  const seconds = Math.round((performance.now() - startedAt) / 1000);
  print(`    took ${seconds} s${remark === undefined ? '' : `, and ${remark}`}`);
  await installation.call('untilAllWrite');
  const figures = await installation.call('takeFigures');
  print(`    ${describe(figures)}`);
  const compared = await installation.compare();
  assert.ok(!step.isSeamless || Object.keys(figures.failures).length === 0, 'this step must not fail any write');
  print(`    every pod has all ${compared} acknowledged values`);
}

function describe({ acknowledged, slowestMs, failures }: Figures): string {
  const failed = Object.entries(failures).map(([failure, count]) => `${count} with ${failure}`);
  const succeeded = `${acknowledged} writes succeeded, the slowest in ${(slowestMs / 1000).toFixed(1)} s`;
  return `${succeeded}, and ${failed.length === 0 ? 'none failed' : `these failed: ${failed.join(', ')}`}`;
}

/** Gives the pool a name, which becomes a part of all its keys. */
function named(redisUrl: string, name: string): string {
  const url = new URL(redisUrl);
  url.searchParams.set('name', name);
  return url.href;
}
