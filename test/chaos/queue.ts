// Runs the work queue of test/cluster/jobs.ts with real processes.
import assert from 'node:assert/strict';
import { type ChildProcess, fork } from 'node:child_process';
import { EventEmitter, once } from 'node:events';
import { Paxmesh } from '../../packages/client/src/index.js';
import { Random } from '../../src/core/random.js';
import { watched } from '../children.js';
import { Cluster } from '../cluster/cluster.js';
import { Jobs } from '../cluster/jobs.js';
import { throwUnlessOutage } from '../cluster/ledger.js';
import { pause } from '../cluster/node-process.js';
import { urlsOf } from '../cluster/pool.js';
import { scenario } from './scenario.js';
import { harmServer } from './server-faults.js';

/** Longer than a loan lasts without renewals, so that some workers return when they've been replaced. */
const FROZEN_MS_MAX = 14_000;

export const queue = scenario({
  summary: 'runs jobs that throw, hang and crash while servers and workers fail',
  description: `Four processes share a consumer with partitions, which sets failing jobs aside. Some jobs throw, hang, are refused or crash their
process. Workers are killed, frozen and stopped in the middle of batches, and servers are killed and frozen. Each job must be handled
or set aside exactly once, each stream must stay in order, and a frozen worker must be replaced.`,
  defaults: { seed: 1, minutes: 3 },
  async run({ seed, minutes }, run) {
    const cluster = await Cluster.start();
    run.use({ directories: [cluster.directory], close: () => cluster.close() });
    const random = new Random(seed);
    const urls = urlsOf(cluster.nodes);
    const paxmesh = new Paxmesh({ urls, timeoutMs: 4000 });
    const jobs = new Jobs(random, (holds, message) => assert.ok(holds, message));
    /** Emits `batch` when a worker is inside its function, and `failed` when one has ended by an error. */
    const workers = new EventEmitter();
    const startWorker = (): void => {
      const child = watched(fork(new URL('queue-worker.js', import.meta.url), [urls.join()]));
      child.on('message', () => workers.emit('batch', child));
      child.once('exit', (status) => (status ? workers.emit('failed') : isOver || startWorker()));
    };
    let isOver = false;
    const repeat = async (pauseMsMax: number, step: () => Promise<unknown>): Promise<void> => {
      for (; run.elapsedMs < minutes * 60_000; await pause(random.below(pauseMsMax)))
        await step().catch(throwUnlessOutage);
    };
    const nextBatch = async (): Promise<ChildProcess | undefined> =>
      (await once(workers, 'batch', { signal: AbortSignal.timeout(30_000) }).catch(() => []))[0];
    const harmWorker = async (): Promise<void> => {
      const child = await nextBatch();
      const signal = (['SIGKILL', 'SIGSTOP', 'SIGTERM'] as const)[random.below(3)] ?? 'SIGKILL';
      if (child?.kill(signal) !== true) return;
      run.fault({ SIGKILL: 'killed worker', SIGSTOP: 'frozen worker', SIGTERM: 'stopped worker' }[signal]);
      if (signal === 'SIGSTOP') await pause(random.below(FROZEN_MS_MAX)).then(() => child.kill('SIGCONT'));
    };
    const trial = async (): Promise<void> => {
      await Promise.all([
        repeat(300, () => jobs.add(paxmesh)),
        repeat(6000, harmWorker),
        repeat(10_000, () => harmServer(cluster, cluster.nodes, random, run)),
      ]);
      await cluster.untilReady();
      const verifier = new Paxmesh({ urls, timeoutMs: 60_000 });
      await jobs.verify(verifier);
      await jobs.verifyTakeover(verifier, async () => assert.ok((await nextBatch())?.kill('SIGSTOP')));
      run.count(jobs.counts);
    };
    for (let count = 0; count < 4; count++) startWorker();
    run.restartClock();
    const failed = once(workers, 'failed').then(() => assert.fail('a worker has ended with an error'));
    await Promise.race([trial(), failed]).finally(() => (isOver = true));
  },
});
