// Writes one line into the log for each thing that is wrong with this node, whatever the checks are that notice it.
import type { FastifyBaseLogger } from 'fastify';
import type { ErrorCode } from '../src/engine/errors.js';
import type { ReadyCheck } from '../src/engine/views.js';

/** Elections and restarts are over earlier. */
const INCIDENT_MS = 5000;
/** If the same comes back within this time, it is still the same incident. */
const QUIET_MS = 60_000;

interface Incident {
  readonly since: number;
  seenAt: number;
  isLogged: boolean;
}

export class Incidents {
  readonly #log: Pick<FastifyBaseLogger, 'warn' | 'error'>;
  readonly #open = new Map<ErrorCode, Incident>();
  readonly #expected = new Set<ErrorCode>(['draining']);

  constructor(log: Pick<FastifyBaseLogger, 'warn' | 'error'>) {
    this.#log = log;
  }

  /** Failures with this code are no longer logged. */
  expect(code: ErrorCode): void {
    this.#expected.add(code);
  }

  /** Must be called every few seconds with all checks. Groups with the same problem share a line. */
  update(checks: readonly ReadyCheck[], now: number): void {
    const seen = new Set<ErrorCode>();
    for (const { name, ok, code, detail } of checks) {
      if (code === null || this.#expected.has(code) || seen.has(code)) continue;
      seen.add(code);
      const incident = this.#open.get(code) ?? { since: now, seenAt: now, isLogged: false };
      this.#open.set(code, incident);
      incident.seenAt = now;
      if (incident.isLogged || now - incident.since < INCIDENT_MS) continue;
      incident.isLogged = true;
      // A node that reads a long log needs no help.
      this.#log[ok || code === 'catching-up' ? 'warn' : 'error']({ note: code, check: name, detail }, detail);
    }
    for (const [code, { seenAt, isLogged }] of this.#open) {
      if (seen.has(code) || (isLogged && now - seenAt < QUIET_MS)) continue;
      this.#open.delete(code);
      // Also for logs that only have warnings.
      if (isLogged) this.#log.warn({ note: 'resolved', code }, `${code} is over`);
    }
  }
}
