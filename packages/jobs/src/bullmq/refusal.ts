// Why a command had no effect. All BullMQ backends share these numbers and their errors.
import { finishedErrors } from 'bullmq/dist/cjs/classes/finished-errors.js';

export type Refused = Omit<Parameters<typeof finishedErrors>[0], 'code'>;

/** Returns the error that BullMQ throws for a negative number. */
export function errorOf(code: number, refused: Refused): Error {
  return finishedErrors({ code, ...refused });
}
