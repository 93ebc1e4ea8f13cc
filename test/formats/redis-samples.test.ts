// Opens the samples in Redis. If this fails, fix the sources: a sample never changes.
// only in test:all
// needs: redis-server
import { test } from 'node:test';
import { ProcessCluster } from '../cluster/cluster.js';
import { RedisServer } from '../redis-server.js';
import { answersOf } from './answers.js';
import { convertAsPrinted, inRedis } from './converting.js';
import { assertWhole, SAMPLE_ENV, startNodes } from './sample-nodes.js';
import { machinesOf, nodesOf, numberedSamples, unpackRedis } from './samples.js';

for (const sample of numberedSamples()) {
  test(`the sample ${sample} opens whole from Redis`, async (t) => {
    const part = `${sample}/redis`;
    const redis = await RedisServer.start();
    const env = { ...SAMPLE_ENV, PAXMESH_MACHINES: machinesOf(sample), PAXMESH_STORE: redis.url };
    const cluster = await ProcessCluster.make({ nodes: nodesOf(part).length, env });
    t.after(() => cluster.close().finally(() => redis.stop()));
    for (const { id } of cluster.nodes) await unpackRedis(`${part}/${id}`, redis.url);
    const isNewHistory = sample === 'protocol-1';
    await (isNewHistory ? convertAsPrinted(cluster, inRedis) : startNodes(cluster));
    await assertWhole(cluster, await answersOf(part), { isNewHistory });
  });
}
