import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { parse } from 'yaml';
import { loadConfig } from '../../src/node/config/config.js';

const ROOT = fileURLToPath(new URL('.', import.meta.resolve('#package.json')));

interface Service {
  readonly environment: Readonly<Record<string, string>>;
  readonly deploy?: { readonly replicas: number };
}

const filledIn = (value: string) => value.replace(/\$\{\w+(:\?[^}]*)?\}/g, 'a-secret-of-the-test');

const servicesOf = (file: string): Record<string, Service> =>
  parse(readFileSync(join(ROOT, 'deploy', file), 'utf8'), { merge: true }).services;

test('a node accepts the settings that each service of the compose files has', () => {
  const redis = servicesOf('compose.redis.yaml');
  const services = Object.entries(servicesOf('compose.yaml'));
  assert.equal(services.length, 3);
  for (const [name, { environment }] of services) {
    const given = Object.entries({ ...environment, ...redis[name]?.environment }).map(([variable, value]) => [
      variable,
      filledIn(value),
    ]);
    const config = loadConfig({ ...Object.fromEntries(given), PAXMESH_LISTEN: '0.0.0.0:7001' });
    assert.deepEqual([config.node, config.urlAdvertised], [name, `http://${name}:7001`]);
    assert.equal(config.store, `redis://redis-${name}:6379`);
  }
});

test('the service of the pool has a process and a Redis for each node', () => {
  const { paxmesh, ...servers } = servicesOf('compose.pool.yaml');
  const given = Object.entries(paxmesh?.environment ?? {}).map(([variable, value]) => [variable, filledIn(value)]);
  const { pool } = loadConfig({ ...Object.fromEntries(given), PORT: '7001' });
  const stores = Object.keys(servers).map((name) => `redis://${name}:6379`);
  assert.deepEqual([...(pool?.stores.values() ?? [])], stores);
  assert.equal(paxmesh?.deploy?.replicas, stores.length);
});
