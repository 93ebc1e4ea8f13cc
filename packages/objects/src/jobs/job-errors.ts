// What an app's operator sees when its jobs fail. Only errors of the app get a stack trace.
import { performance } from 'node:perf_hooks';
import { isPassing, isPaxmeshError, type PaxmeshError, reasonFor, report } from 'paxmesh/feature';
import type { BullJob } from './bull.js';

/** A worker that waits for the cluster fails more often than this. */
const OUTAGE_GAP_MS = 120_000;

/** Writes the first and the last failure of a job to the console. Otherwise, only the dashboard would show the error. */
export function reportFailure(job: BullJob | undefined, error: Error): void {
  if (job === undefined) return;
  const { id, name, attemptsMade, opts } = job;
  const { attempts = 1 } = opts;
  const isFinal = error.name === 'UnrecoverableError';
  if (attemptsMade > 1 && attemptsMade < attempts && !isFinal) return;
  const shown = isFinal ? error : (error.cause ?? error);
  const isOutage = isPaxmeshError(shown) && isPassing(shown);
  report(`job ${name} ${id} failed in attempt ${attemptsMade} of ${attempts}`, isOutage ? reasonFor(shown) : shown);
}

/** Reports the errors of BullMQ's worker and queue for the jobs of one name, with one line for each outage. */
export class WorkerErrors {
  readonly #name: string;
  #failedAt = Number.NEGATIVE_INFINITY;

  constructor(name: string) {
    this.#name = name;
  }

  /** Called when the worker has got a job, which ends an outage. */
  readonly clear = (): void => {
    this.#failedAt = Number.NEGATIVE_INFINITY;
  };

  readonly add = (error: Error): void => {
    // BullMQ only waits for errors that look like its own, so those have the cluster's as their cause.
    const refusal = [error, error.cause].find((each): each is PaxmeshError => isPaxmeshError(each));
    if (refusal === undefined) {
      report(`job ${this.#name}`, error.message);
      return;
    }
    const isKnown = performance.now() - this.#failedAt < OUTAGE_GAP_MS;
    this.#failedAt = performance.now();
    if (!isKnown) report(`job ${this.#name} is waiting for the cluster`, reasonFor(refusal));
  };
}
