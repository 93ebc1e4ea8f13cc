// Decides whether a process of a pool is ready. In a rolling deploy, the platform stops an old process as soon as a new one is
// ready, so the conditions for first becoming ready are stricter than those for staying ready.
import type { FastifyInstance } from 'fastify';
import { PASSING } from '../../../plugins/readiness.js';
import type { ReadyCheck } from '../../engine/views.js';
import type { Readiness } from '../../http/viewer.js';
import { MAIN } from '../../state/system/groups.js';
import type { Pool } from './pool.js';
import type { Preflight } from './preflight.js';

const LEAVING: ReadyCheck = { name: 'process', ok: false, code: 'draining', detail: 'this process will stop soon' };
const STARTING: ReadyCheck = { name: 'process', ok: false, code: 'catching-up', detail: 'this process is starting' };

/** What this process has at the moment. */
export interface Running {
  /** The API of its node, or null. */
  readonly app: FastifyInstance | null;
  readonly isOwnReady: boolean;
  readonly certificate: ReadyCheck | undefined;
}

export class PoolReadiness {
  /** Set once this process has been ready. */
  hasServed = false;
  /** Set when a node fails to start in this process. Cleared when a node is ready here, or when the faulty store was replaced. */
  startFailure: ReadyCheck | null = null;
  readonly #pool: Pool;
  readonly #preflight: Preflight;

  constructor(pool: Pool, preflight: Preflight) {
    this.#pool = pool;
    this.#preflight = preflight;
  }

  check(running: Running): Readiness {
    const pool = this.#pool;
    const own = [
      pool.isLeaving ? LEAVING : null,
      pool.record.failed,
      this.startFailure,
      running.certificate,
      this.hasServed ? null : this.#preflight.failed,
    ].flatMap((check) => (check?.ok === false ? [check] : []));
    const checks = [...own, ...pool.nodes.map(({ check }) => check), ...(running.app?.readiness.check().checks ?? [])];
    const failed =
      own[0] ??
      (this.hasServed ? this.#blockerWhileServing(running, checks) : this.#blockerBeforeServing(running, checks));
    this.hasServed ||= failed === undefined;
    return {
      checks: failed === undefined || checks.some(({ name }) => name === failed.name) ? checks : [failed, ...checks],
      failed,
    };
  }

  /** Returns what keeps this process from becoming ready for the first time. */
  #blockerBeforeServing({ app, isOwnReady }: Running, checks: readonly ReadyCheck[]): ReadyCheck | undefined {
    const pool = this.#pool;
    if (isOwnReady) return undefined;
    if (pool.upstream('ready') === null) return causeIn(checks) ?? STARTING;
    if (pool.own !== null) return app?.readiness.check().failed ?? STARTING;
    // A spare stays unready during a handover, because until the new holder is ready, the new release might still turn out to be
    // broken, and the platform must not stop another old process.
    const changing = pool.nodes.find(
      (node) => node.isChangingHands || (node.obstacle === null && node.holder?.handover !== 'none'),
    );
    if (changing === undefined) return this.#preflight.isComplete ? undefined : STARTING;
    return changing.check.ok ? { ...STARTING, detail: `node ${changing.id} is changing hands` } : changing.check;
  }

  /**
   * Returns what makes a process unready after it has been ready. It stays ready while it only waits for other nodes, because a
   * short gap would otherwise take every process out of the load balancer.
   */
  #blockerWhileServing({ app, isOwnReady }: Running, checks: readonly ReadyCheck[]): ReadyCheck | undefined {
    const pool = this.#pool;
    if (isOwnReady || pool.upstream('ready') !== null) return undefined;
    // Waiting doesn't help if the stores are lost, and clients are better off elsewhere if only this process is cut off.
    const isCutOff = pool.nodes.some((node) => node.isIn('ready') && node.upstream?.failure);
    const mayStay = app?.node.group(MAIN)?.gid !== null && !isCutOff;
    return mayStay ? firstLasting(checks) : (causeIn(checks) ?? STARTING);
  }
}

/** Returns the first failed check that won't clear just because other nodes come back. */
export function firstLasting(checks: readonly ReadyCheck[]): ReadyCheck | undefined {
  return checks.find(({ ok, code }) => !ok && !PASSING.includes(code));
}

/** Returns the failed check that is most likely the root cause. `catching-up` comes last, because it's usually a symptom. */
export function causeIn(checks: readonly ReadyCheck[]): ReadyCheck | undefined {
  const failed = checks.filter(({ ok }) => !ok);
  return firstLasting(failed) ?? failed.find(({ code }) => code !== 'catching-up') ?? failed[0];
}
