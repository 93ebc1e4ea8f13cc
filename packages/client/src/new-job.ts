import { checkOptions } from './options.js';
import { encode } from './value.js';

export interface JobOptions {
  /** BullMQ workers see it as `job.name`. Default: `job`. */
  readonly name?: string | undefined;
  /** No second job with this id is added until ten minutes after the first one is done. Default: a new id. */
  readonly id?: string | undefined;
  /** Jobs with the same key run one after another, in the order in which they were added, even across retries. */
  readonly orderingKey?: string | undefined;
  /** Start the job after this time. */
  readonly delayMs?: number | undefined;
  /** Maximum number of attempts. Default: 20, which takes about six days. */
  readonly attempts?: number | undefined;
  /** Pause after the first failure. It doubles with each further failure. Default: 1000. */
  readonly backoffMs?: number | undefined;
}

const JOB_OPTIONS = {
  name: true,
  id: true,
  orderingKey: true,
  delayMs: true,
  attempts: true,
  backoffMs: true,
} as const;

/** Returns the members of a job. */
export function jobOf(queue: string, data: unknown, options: JobOptions): object {
  checkOptions(options, JOB_OPTIONS);
  const { value, encoding } = encode(data);
  return { queue, data: value, encoding, ...options };
}
