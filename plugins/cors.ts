// Lets the pages of the configured origins use the API.
import type { FastifyInstance } from 'fastify';
import fp from 'fastify-plugin';
import type { AccessSettings } from '../src/http/access.js';

/** Headers of answers that a page may read. */
const READABLE = [
  'ETag',
  'Location',
  'Retry-After',
  'Paxmesh-Gid',
  'Paxmesh-Name',
  'Paxmesh-Node',
  'Paxmesh-Instance',
  'Paxmesh-Master',
  'Paxmesh-Read',
  'Paxmesh-Expires-In-Ms',
  'Idempotency-Replayed',
];
const PREFLIGHT_SECONDS = 600;

export async function allowOrigins(app: FastifyInstance, origins: readonly string[]): Promise<void> {
  if (origins.length === 0) return;
  await app.register(import('@fastify/cors'), {
    origin: [...origins],
    methods: ['GET', 'HEAD', 'POST', 'PUT', 'PATCH', 'DELETE'],
    exposedHeaders: READABLE,
    maxAge: PREFLIGHT_SECONDS,
    // Any other OPTIONS request would get an error that is no problem document.
    strictPreflight: false,
  });
}

export default fp<{ readonly config: Partial<Pick<AccessSettings, 'origins'>> }>(
  (app, { config: { origins = [] } }) => allowOrigins(app, origins),
  { name: 'cors', dependencies: ['response-headers'] },
);
