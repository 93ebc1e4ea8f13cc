// Writes a repeated warning at growing intervals, with the number of repetitions that it left out. So a day-long outage takes
// a few lines, and a client that reconnects in a loop cannot fill the log.
import { performance } from 'node:perf_hooks';
import type { Trace, TraceEvent } from '../engine/ports.js';

/** Pause before the same warning is written again. Doubles up to the maximum, until it was not repeated for some time. */
const AGAIN_MS = 10_000;
const AGAIN_MS_MAX = 3_600_000;
const QUIET_MS = 60_000;
const KINDS_MAX = 256;

interface Kind {
  writtenAt: number;
  seenAt: number;
  pauseMs: number;
  suppressed: number;
}

export class RepeatedWarnings {
  readonly #write: Trace;
  readonly #kinds = new Map<string, Kind>();

  constructor(write: Trace) {
    this.#write = write;
  }

  add(event: TraceEvent): void {
    const now = performance.now();
    const name = kindOf(event);
    let kind = this.#kinds.get(name);
    if (kind !== undefined && now - kind.seenAt >= QUIET_MS) kind = undefined;
    if (kind !== undefined && now - kind.writtenAt < kind.pauseMs) {
      kind.seenAt = now;
      kind.suppressed++;
      return;
    }
    this.#kinds.delete(name);
    const oldest = this.#kinds.keys().next();
    if (this.#kinds.size >= KINDS_MAX && !oldest.done) this.#kinds.delete(oldest.value);
    const pauseMs = kind === undefined ? AGAIN_MS : Math.min(2 * kind.pauseMs, AGAIN_MS_MAX);
    this.#kinds.set(name, { writtenAt: now, seenAt: now, pauseMs, suppressed: 0 });
    this.#write(kind?.suppressed ? { ...event, fields: { ...event.fields, suppressed: kind.suppressed } } : event);
  }
}

/** Returns the same text for warnings that differ only in numbers, or in the name that an unknown node gives itself. */
function kindOf({ name, group, fields }: TraceEvent): string {
  const { peer, who, detail, reason } = fields;
  return JSON.stringify([name, group, peer, who, String(detail ?? reason).replaceAll(/\d+/g, '0')]);
}
