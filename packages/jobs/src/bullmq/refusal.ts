// Why a command had no effect. All BullMQ backends share these numbers and their errors.
import { finishedErrors } from 'bullmq/dist/cjs/classes/finished-errors.js';

/** Not derived from `finishedErrors`, because apps have no types for that module. */
export interface Refused {
  readonly command: string;
  readonly jobId?: string | undefined;
  readonly parentKey?: string | undefined;
  readonly state?: string | undefined;
}

/** Returns the error that BullMQ throws for a negative number. */
export function errorOf(code: number, refused: Refused): Error {
  return finishedErrors({ code, ...refused });
}
