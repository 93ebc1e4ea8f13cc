// The options of jobs. What BullMQ does not understand, it ignores, and the job would run now. So this refuses it.

import {
  atLeast,
  BadCommand,
  type Check,
  either,
  flag,
  matching,
  object,
  oneOf,
  optional,
  orBadCommand,
  rule,
  suggestion,
} from 'paxmesh/feature';

/** How many finished jobs to keep, or for how many seconds. `true` removes them immediately. */
type Keep = boolean | number | { readonly count?: number; readonly age?: number; readonly limit?: number };

/** BullMQ's options for jobs, and `at`. */
export interface JobOptions {
  /** When to do it: a Date, milliseconds since 1970, or ISO text. Default: now. */
  readonly at?: Date | number | string | undefined;
  /** Milliseconds to wait before the first attempt. */
  readonly delay?: number | undefined;
  /** How often to try. Default: 20. */
  readonly attempts?: number | undefined;
  /** How long to wait after a failure. Default: a second, then twice as long each time. */
  readonly backoff?: number | { readonly type: string; readonly delay?: number; readonly jitter?: number } | undefined;
  /** A job is not added if there is one with the same id. */
  readonly jobId?: string | undefined;
  /** 1 comes first. */
  readonly priority?: number | undefined;
  /** Jobs with the same key are done one after the other. */
  readonly orderingKey?: string | undefined;
  /** Whether to do it before the jobs that wait. */
  readonly lifo?: boolean | undefined;
  /** A job is not added while there is one with the same id, or for `ttl` milliseconds. */
  readonly deduplication?:
    | {
        readonly id: string;
        readonly ttl?: number;
        readonly extend?: boolean;
        readonly replace?: boolean;
        readonly keepLastIfActive?: boolean;
      }
    | undefined;
  /** Default: the last 1,000 of a day. */
  readonly removeOnComplete?: Keep | undefined;
  /** Default: those of 30 days. */
  readonly removeOnFail?: Keep | undefined;
  readonly keepLogs?: number | undefined;
  readonly stackTraceLimit?: number | undefined;
  readonly sizeLimit?: number | undefined;
  readonly timestamp?: number | undefined;
}

/** Options for all jobs of a name. */
export interface JobsOptions extends JobOptions {
  /** How many a server does at the same time. Default: 10. */
  readonly concurrency?: number | undefined;
  /**
   * When one of the servers does it, such as `0 3 * * *` for each night at three. If all servers were down at that time,
   * it's done once at the next start. Its data is `{}`.
   */
  readonly cron?: string | undefined;
  /** The time zone of `cron`, such as `Europe/Berlin`. Default: UTC. */
  readonly tz?: string | undefined;
}

type Rules<Options> = Readonly<Record<keyof Options, Check>>;

const DAY_S = 24 * 3600;
const DEFAULTS: JobOptions = {
  attempts: 20,
  backoff: { type: 'exponential', delay: 1000 },
  removeOnComplete: { count: 1000, age: DAY_S },
  removeOnFail: { age: 30 * DAY_S },
};

const ISO = /^\d{4}-\d\d-\d\d(T\d\d:\d\d(:\d\d(\.\d+)?)?(Z|[+-]\d\d:\d\d)?)?$/;
/** Smaller numbers are seconds, or a delay. */
const TIME_MIN = Date.UTC(1980);

const count = atLeast(0, 'be a number');
const someCount = optional(count);
const someFlag = optional(flag);
const text = matching(/./s, 'be text');
const keep = either(
  'be true, a number of jobs, or { count, age }',
  flag,
  atLeast(Number.NEGATIVE_INFINITY),
  object({ count: someCount, age: someCount, limit: someCount }),
);

const OF_ONE: Rules<JobOptions> = {
  at: rule('be a Date, milliseconds since 1970, or ISO text', (value) => timeOf(value) >= TIME_MIN),
  delay: atLeast(0, 'be milliseconds'),
  attempts: atLeast(1),
  backoff: either(
    "be milliseconds, or { type: 'exponential', delay }",
    count,
    object({ type: oneOf(['fixed', 'exponential']), delay: someCount, jitter: someCount }),
  ),
  jobId: text,
  priority: count,
  orderingKey: text,
  lifo: flag,
  deduplication: either(
    'be { id, ttl }',
    object({ id: text, ttl: someCount, extend: someFlag, replace: someFlag, keepLastIfActive: someFlag }),
  ),
  removeOnComplete: keep,
  removeOnFail: keep,
  keepLogs: count,
  stackTraceLimit: count,
  sizeLimit: count,
  timestamp: count,
};

const OF_ALL: Rules<JobsOptions> = {
  ...OF_ONE,
  concurrency: atLeast(1),
  cron: matching(
    /^\s*(?:@\w+|\S+(?:\s+\S+){4,5})\s*$/,
    "be a schedule with five fields, such as '0 3 * * *' for each night at three, or six with seconds",
  ),
  tz: matching(/./s, "be a time zone such as 'Europe/Berlin'"),
};
/** Names in BullMQ, and what to use instead. */
const OTHER_NAMES: Readonly<Record<string, string>> = { repeat: 'cron', pattern: 'cron', every: 'cron' };

/** Returns NaN if this is no time. */
function timeOf(value: unknown): number {
  if (typeof value === 'number' || value instanceof Date) return Number(value);
  return typeof value === 'string' && ISO.test(value) ? Date.parse(value) : Number.NaN;
}

function check(job: string, options: object, rules: Readonly<Record<string, Check>>): void {
  if (typeof options !== 'object' || options === null) {
    throw new TypeError(`the options of the job ${job} must be an object, not ${String(options)}`);
  }
  for (const [name, value] of Object.entries(options)) {
    if (!Object.hasOwn(rules, name)) {
      const meant = Object.hasOwn(OTHER_NAMES, name) ? (OTHER_NAMES[name] as string) : name;
      const hint = Object.hasOwn(OF_ALL, meant)
        ? `; use job('${job}', work, { ${meant} }), which is for all jobs of that name`
        : suggestion(name, Object.keys(rules));
      throw new TypeError(`the job ${job} has no option ${name}${hint}`);
    }
    const fault = value === undefined || orBadCommand(() => rules[name]?.(value, `${name} of the job ${job}`));
    if (!(fault instanceof BadCommand)) continue;
    const given = typeof value === 'string' ? `'${value}'` : value instanceof Date ? 'an invalid Date' : String(value);
    throw new TypeError(`${fault.message}, not ${given}`);
  }
  if (isGiven(options, 'at') && isGiven(options, 'delay')) {
    throw new TypeError(`the job ${job} has both at and delay; use one of them`);
  }
}

function isGiven(options: JobOptions, name: keyof JobOptions): boolean {
  return options[name] !== undefined;
}

/** Throws TypeError if an option of all jobs of this name means nothing. */
export function checkJobsOptions(job: string, options: JobsOptions): void {
  check(job, options, OF_ALL);
  if (options.tz !== undefined && options.cron === undefined) throw new TypeError(`the job ${job} has tz, but no cron`);
}

/** Returns BullMQ's options for a job. Throws TypeError if one of its own means nothing. */
export function optionsFor(job: string, all: JobsOptions, own: JobOptions = {}): JobOptions {
  check(job, own, OF_ONE);
  const { concurrency: _, cron: __, tz: ___, ...common } = all;
  // The time of one job replaces that of all.
  const isTimed = isGiven(own, 'at') || isGiven(own, 'delay');
  const { at, delay } = isTimed ? own : common;
  const options = { ...DEFAULTS, ...common, ...own, at: undefined };
  return { ...options, delay: at === undefined ? delay : Math.max(0, timeOf(at) - Date.now()) };
}
