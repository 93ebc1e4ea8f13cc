// Writes 50 values per second and measures the time between answers. A failure of a node shows as a longer pause.
import { PaxmeshError } from '@paxmesh/client';
import { signal } from '@preact/signals';
import { mayWrite } from './cluster.js';
import { pause, whileVisible } from './polled.js';
import { paxmesh } from './server.js';

/** The key that the dashboard writes. */
export const OWN_KEY = 'dashboard/pulse';
export const WINDOW_MS = 30_000;
const PERIOD_MS = 20;
/** Maximum number of concurrent writes. More would use up the browser's few connections to a node that hangs. */
const CALLERS = 4;
/** Answers of this first time are not counted, because a cluster that has just started is slow. */
const WARM_UP_MS = 3000;
/** Time between two drawings. Each of them delays the writes. */
const REFRESH_MS = 250;

interface Answer {
  readonly at: number;
  /** Time since the previous answer. */
  readonly gapMs: number;
  readonly latencyMs: number;
}

export interface Pauses {
  readonly now: number;
  /** Oldest first. */
  readonly answers: readonly Answer[];
  readonly failure: string | null;
}

const nothing: Pauses = { now: 0, answers: [], failure: null };

export const pauses = signal<Pauses>(nothing);
/** The user decides whether the page writes. */
export const isMeasuring = signal(false);

/** Returns the longest time without an answer in the last 30 seconds, which may not have ended yet, or null when nothing was measured. */
export function longestPause(): number | null {
  const { now, answers, failure } = pauses.value;
  if (answers.length === 0 && failure === null) return null;
  return Math.max(now - (answers.at(-1)?.at ?? now - WINDOW_MS), ...answers.map(({ gapMs }) => gapMs));
}

export function measurePauses(): () => void {
  return whileVisible(async (signal) => {
    pauses.value = nothing;
    if (!isMeasuring.value || !mayWrite.value) return;
    const { kv } = paxmesh.value;
    let answers: Answer[] = [];
    let previousAt = performance.now();
    const warmAt = previousAt + WARM_UP_MS;
    let failure: string | null = null;
    let waiting = 0;
    let written = 0;
    const write = async (): Promise<void> => {
      const sentAt = performance.now();
      waiting += 1;
      try {
        await kv.put(OWN_KEY, ++written, { ttlMs: 60_000 });
        const at = performance.now();
        if (at > warmAt) answers.push({ at, gapMs: at - previousAt, latencyMs: at - sentAt });
        previousAt = at;
        failure = null;
      } catch (error) {
        failure = error instanceof PaxmeshError ? error.message : String(error);
      }
      waiting -= 1;
    };
    let refreshedAt = 0;
    for (let due = performance.now(); !signal.aborted; due += PERIOD_MS) {
      const now = performance.now();
      if (waiting < CALLERS) void write();
      if (now - refreshedAt >= REFRESH_MS) {
        refreshedAt = now;
        answers = answers.filter(({ at }) => now - at < WINDOW_MS);
        pauses.value = { now, answers: [...answers], failure };
      }
      // A busy browser skips the writes that it has missed.
      due = Math.max(due, now - PERIOD_MS);
      await pause(due + PERIOD_MS - now);
    }
  });
}
