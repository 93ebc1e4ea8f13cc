// Creates host apps with an embedded node. They are closed after the test that calls this, even if it fails.
import { after as afterThisTest } from 'node:test';
import Fastify, { type FastifyInstance, type FastifyServerOptions } from 'fastify';
import { type PaxmeshOptions, paxmesh } from '../../src/index.js';
import { host as simulated } from '../cluster/node-process.js';

export const ALONE: PaxmeshOptions = {
  node: 'a',
  store: 'memory:',
  allowUnsafeStore: true,
  members: 'a=http://127.0.0.1:1',
  // Most tests call the API without a token.
  insecure: true,
  // A busy machine may stall for longer than the default of five seconds.
  timeoutMs: 60_000,
  drainMs: 0,
};

/** Returns an app that does not listen yet. `before` and `after` run before and after the registration of the plugin. */
export async function host(
  options: Partial<PaxmeshOptions> = {},
  { before, after, ...server }: Hosted & FastifyServerOptions = {},
): Promise<FastifyInstance> {
  const app = Fastify(server as FastifyServerOptions) as unknown as FastifyInstance;
  // In the simulated world, time stops after the test.
  if (simulated === null) afterThisTest(() => app.close());
  await before?.(app);
  await app.register(paxmesh, { ...ALONE, ...options });
  await after?.(app);
  return app;
}

interface Hosted {
  readonly before?: (app: FastifyInstance) => unknown;
  readonly after?: (app: FastifyInstance) => unknown;
}
