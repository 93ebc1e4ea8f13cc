import type { Parent } from './job.js';

/** A job to add. */
export interface NewJob {
  /** If null, the queue chooses one. */
  readonly id: string | null;
  readonly name: string;
  /** JSON text. */
  readonly data: string;
  /** JSON text of an object. */
  readonly opts: string;
  readonly timestamp: number;
  readonly parentKey: string | null;
  readonly parent: Parent | null;
  readonly repeatJobKey: string | null;
  readonly waitsForChildren: boolean;
}

/** Defaults for a job that belongs to neither a flow nor a scheduler. */
export const ALONE = { parentKey: null, parent: null, repeatJobKey: null, waitsForChildren: false } as const;
