// Whether this node can serve, for /readyz and the log. Once it could, it stays ready if it only lacks its peers. Otherwise a load
// balancer would turn a lost majority, or a restart of the others, into a full outage.
import { performance } from 'node:perf_hooks';
import { clearInterval, setInterval } from 'node:timers';
import type { FastifyRequest } from 'fastify';
import fp from 'fastify-plugin';
import { GONE_MS } from '../src/engine/limits.js';
import type { ReadyCheck } from '../src/engine/views.js';
import { type Readiness, readyAnswer } from '../src/http/viewer.js';
import { viewerOf } from './auth.js';
import { Incidents } from './incidents.js';

declare module 'fastify' {
  interface FastifyInstance {
    readiness: NodeReadiness;
  }
}

interface NodeReadiness {
  readonly incidents: Pick<Incidents, 'expect'>;
  /** Adds a check that does not depend on a group. */
  add(check: () => ReadyCheck): void;
  check(): Readiness;
  /** Returns the answer of /readyz, with what the sender of the request can see. */
  answerTo(request: FastifyRequest): ReturnType<typeof readyAnswer>;
}

/** Causes that lie with other nodes. */
export const PASSING: readonly (string | null)[] = ['no-quorum', 'catching-up'];
const CHECK_MS = 1000;

export default fp(
  async (app) => {
    let hasServed = false;
    const startedAt = performance.now();
    const own: (() => ReadyCheck)[] = [];
    const check: NodeReadiness['check'] = () => {
      const checks = [...app.node.ready(), ...own.map((ownCheck) => ownCheck())];
      // Until then, the other servers of a group may only be connecting.
      hasServed ||= (performance.now() - startedAt < GONE_MS ? checks : exceptStoppedGroups(checks)).every(
        ({ ok }) => ok,
      );
      return { checks, failed: checks.find(({ ok, code }) => !ok && !(hasServed && PASSING.includes(code))) };
    };
    const incidents = new Incidents(app.log);
    app.decorate('readiness', {
      incidents,
      check,
      answerTo: (request) => readyAnswer(check(), viewerOf(app.configuredTokens, app.node, request)),
      add: (ownCheck) => void own.push(ownCheck),
    });
    const timer = setInterval(() => incidents.update(check().checks, performance.now()), CHECK_MS);
    timer.unref();
    app.addHook('onClose', async () => clearInterval(timer));
  },
  { name: 'readiness' },
);

/** Leaves out the groups without a majority, except for `main`, because one of them must not keep this node from serving the rest. */
function exceptStoppedGroups(checks: readonly ReadyCheck[]): readonly ReadyCheck[] {
  const groupOf = ({ name }: ReadyCheck) => name.split('/', 1)[0];
  const stopped = new Set(checks.filter(({ code }) => code === 'no-quorum').map(groupOf));
  return checks.filter((check) => groupOf(check) === 'main' || !stopped.has(groupOf(check)));
}
