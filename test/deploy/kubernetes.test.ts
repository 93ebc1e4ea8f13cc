// only in test:all
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import type { Deployment, StatefulSet } from 'kubernetes-types/apps/v1.js';
import type { Service } from 'kubernetes-types/core/v1.js';
import { parseAllDocuments } from 'yaml';
import { loadConfig } from '../../src/node/config/config.js';

const ROOT = fileURLToPath(new URL('.', import.meta.resolve('#package.json')));

interface Manifest {
  readonly apiVersion: string;
  readonly kind: string;
}

const texts = ['kubernetes.yaml', 'kubernetes.pool.yaml', 'kubernetes.offline.yaml'].map((file) =>
  readFileSync(join(ROOT, 'deploy', file), 'utf8'),
);
const manifests = parseAllDocuments(texts.join('---\n')).map((document) => {
  assert.deepEqual(document.errors, []);
  return document.toJS() as Manifest;
});

test('the manifests have only fields that Kubernetes knows, with values of the right type', () => {
  const program = manifests.map((manifest, index) => {
    const group = manifest.apiVersion.includes('/') ? manifest.apiVersion : `core/${manifest.apiVersion}`;
    const type = `import('kubernetes-types/${group}').${manifest.kind}`;
    return `export const manifest${index}: ${type} = ${JSON.stringify(manifest, null, 2)};`;
  });
  const directory = mkdtempSync(join(ROOT, 'dist/manifests-'));
  try {
    const file = join(directory, 'manifests.ts');
    writeFileSync(file, program.join('\n'));
    const options = ['--ignoreConfig', '--noEmit', '--strict', '--module', 'preserve', '--types', 'node', file];
    execFileSync(join(ROOT, 'node_modules/.bin/tsc'), options, { encoding: 'utf8' });
  } catch (error) {
    assert.fail((error as { stdout: string }).stdout);
  } finally {
    rmSync(directory, { recursive: true });
  }
});

test('a node accepts the settings of each pod, and is a member whose address outlives the pod', () => {
  const set = manifests.find(({ kind }) => kind === 'StatefulSet') as StatefulSet;
  const [container] = set.spec?.template.spec?.containers ?? [];
  const [, , ...flags] = container?.args ?? [];
  for (let ordinal = 0; ordinal < (set.spec?.replicas ?? 0); ordinal++) {
    const name = `${set.metadata?.name}-${ordinal}`;
    const env: Record<string, string> = {
      PAXMESH_LISTEN: '0.0.0.0:7001',
      PAXMESH_CLUSTER_SECRET: 'a-secret-of-the-test',
      PAXMESH_TOKENS: 'ops:admin:a-token-of-the-test',
    };
    for (const { name: variable, value = name } of container?.env ?? []) {
      env[variable] = value.replace(/\$\((\w+)\)/g, (_, other) => env[other] ?? '');
    }
    const { node, urlAdvertised, members } = loadConfig(env, flags);
    assert.equal(node, name);
    assert.equal(members.find(({ id }) => id === name)?.url, urlAdvertised);
    const services = manifests.filter(({ kind }) => kind === 'Service') as Service[];
    const { spec } = services.find(({ metadata }) => metadata?.name === new URL(urlAdvertised).hostname) ?? {};
    assert.deepEqual(spec?.selector, { 'statefulset.kubernetes.io/pod-name': name });
    assert.deepEqual([spec.clusterIP, spec.publishNotReadyAddresses], [undefined, true]);
  }
});

test('the pods of the Deployment are a pool, with a pod for each node', () => {
  const { spec } = manifests.find(({ kind }) => kind === 'Deployment') as Deployment;
  const [container] = spec?.template.spec?.containers ?? [];
  const { pool } = loadConfig({
    ...Object.fromEntries((container?.env ?? []).map(({ name, value }) => [name, value])),
    PORT: '7001',
    PAXMESH_STORE: 'redis://redis-1,redis://redis-2,redis://redis-3',
    PAXMESH_CLUSTER_SECRET: 'a-secret-of-the-test',
    PAXMESH_TOKENS: 'ops:admin:a-token-of-the-test',
  });
  assert.equal(pool?.stores.size, spec?.replicas);
});
