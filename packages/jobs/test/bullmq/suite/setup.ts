// Runs before each file of BullMQ's tests, so that its queues and workers use a node of Paxmesh.
import { createPaxmeshBackend, type PaxmeshBackend } from '@paxmesh/jobs';
import type { BackendFactory } from 'bullmq';
import NoRedis from './no-redis.js';

interface TestContext {
  skip(reason: string): never;
}
declare const beforeEach: (hook: (context: TestContext) => void) => void;

const checkout = process.cwd();
const { setDefaultBackendFactory } = await import(`${checkout}/src/utils/create-backend.ts`);
const { setConnectionFactory } = await import(`${checkout}/tests/utils/connection-factory.ts`);

// Vitest leaves this process running if its own is killed.
process.once('disconnect', () => process.exit(1));

let context: TestContext | undefined;
beforeEach((next) => {
  context = next;
});

const lookIntoRedis = (): void => context?.skip('looks into Redis');

/** BullMQ's backend for Redis has these members, and some tests use them to look into Redis. */
const ONLY_REDIS = ['client', 'blockingClient', 'connection', 'blockingConnection'];

const createBackend: BackendFactory<PaxmeshBackend> = (name, opts, options) => {
  const urls = process.env['BULLMQ_TEST_URL'] as string;
  const backend = createPaxmeshBackend(name, { ...opts, connection: { urls } }, options);
  for (const member of ONLY_REDIS) {
    Object.defineProperty(backend, member, { get: lookIntoRedis });
  }
  return backend;
};
setDefaultBackendFactory(createBackend);
setConnectionFactory(() => Object.assign(new NoRedis(), { lpush: lookIntoRedis }));
