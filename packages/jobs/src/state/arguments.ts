// Checks for the arguments of commands that are more than a number or a text.
import { BadCommand, type Check, flag, list, object, oneOf, or, rule, text, whole } from 'paxmesh/feature';
import { atLeastZero, byPosition, countUpTo, id, key, number, orNone, queueKey } from './checks.js';
import { NO_LOCK } from './codes.js';
import { type Parent, STATES } from './job.js';
import { ALONE, type NewJob } from './new-job.js';
import { type Keep, optionsOf } from './options.js';
import type { Rule } from './schedulers.js';
import type { Taker } from './working.js';

/** Maximum number of jobs in a command. */
export const JOBS_MAX = 10_000;
/** All options of a command are parsed in one turn. */
export const OPTIONS_CHARACTERS_MAX = 1024 * 1024;
const METRICS_MAX = 50_000;
const DURATION_MAX = 10 * 365 * 24 * 3_600_000;

export const duration = countUpTo(DURATION_MAX);
export const optionalFlag: Check<boolean> = or(false, flag);
export const finishedState = oneOf(['completed', 'failed']);
export const shownState = oneOf(STATES.filter((each) => each !== 'held'));

/** The JSON text of a job's options. */
export const jobOptions: Check<string> = (value, name) => optionsOf(text(value, name)).text;

// Workers

export const taker = object<Taker>({
  token: text,
  name: or(null, text),
  lockDuration: or(0, duration),
  limiter: or(null, object({ max: atLeastZero, duration })),
  stalledMax: or(null, atLeastZero),
});

type Failure = { readonly [name in 'failedReason' | 'stacktrace']?: string };
/** `tm` is the worker's telemetry, which is not used here. */
const failureFields = object({ failedReason: or(null, text), stacktrace: or(null, text), tm: or(null, text) });
export const failure: Check<Failure> = (value, name) => {
  const { failedReason, stacktrace } = failureFields(value ?? {}, name);
  return { ...(failedReason !== null && { failedReason }), ...(stacktrace !== null && { stacktrace }) };
};

const keepJobs = object({ count: or(null, number), age: or(null, atLeastZero), limit: or(null, number) });
const keep: Check<Keep> = (value, name) => {
  const { count, age } = keepJobs(value, name);
  return { count: count === null || count < 0 ? null : count, age };
};

export const finishing = object({
  token: text,
  keep,
  attempts: or(0, number),
  metricsMax: or(0, countUpTo(METRICS_MAX)),
  fields: failure,
  next: or(null, taker),
});

export const postponing = or(
  { token: NO_LOCK, skipAttempt: false, fields: {}, next: null },
  object({ token: text, skipAttempt: optionalFlag, fields: failure, next: or(null, taker) }),
);

// New jobs

const parent = object<Parent>({
  id: key,
  queueKey: key,
  fpof: optionalFlag,
  cpof: optionalFlag,
  idof: optionalFlag,
  rdof: optionalFlag,
});

const origin = object({
  parent: or(null, parent),
  parentKey: or(null, key),
  repeatJobKey: or(null, id),
  waitsForChildren: optionalFlag,
});

const optionTexts: Check<readonly string[]> = (value, name) => {
  const texts = list(text, JOBS_MAX)(value, name);
  if (texts.reduce((sum, { length }) => sum + length, 0) > OPTIONS_CHARACTERS_MAX) {
    throw new BadCommand('the options of the jobs are longer than 1 MiB; add fewer jobs at a time');
  }
  for (const each of texts) optionsOf(each);
  return texts;
};

/** Most jobs have the same options, so a command lists them separately, and each job has a position in that list. */
const jobRows = byPosition({
  options: optionTexts,
  jobs: list(rule<readonly unknown[]>('hold lists', Array.isArray), JOBS_MAX),
});
const jobRow = byPosition({
  id: orNone(id),
  name: text,
  data: text,
  options: whole,
  timestamp: atLeastZero,
  more: or(ALONE, origin),
});

function newJob(row: readonly unknown[], texts: readonly string[]): NewJob {
  const { id, name, data, options, timestamp, more } = jobRow(row);
  const opts = texts[options];
  if (opts === undefined) throw new BadCommand('jobs must name their options');
  return { id, name, data, opts, timestamp, ...more };
}

/** Reads the arguments of `addJobs`. */
export function newJobs(given: readonly unknown[]): readonly NewJob[] {
  const { options, jobs } = jobRows(given);
  return jobs.map((row) => newJob(row, options));
}

export interface FlowJob extends NewJob {
  readonly queueKey: string;
}

/** Reads the arguments of `addFlow`, where each job begins with its queue. */
export function flowJobs(given: readonly unknown[]): readonly FlowJob[] {
  const { options, jobs } = jobRows(given);
  return jobs.map(([queue, ...row]) => ({ queueKey: queueKey(queue, 'queue'), ...newJob(row, options) }));
}

// Job schedulers

const interval: Check<number> = (value, name) => {
  const ms = duration(value, name);
  if (ms >= 1) return ms;
  throw new BadCommand(`${name} must be at least 1 ms`);
};

const ruleFields = object({
  name: text,
  every: or(null, interval),
  offset: or(null, atLeastZero),
  startDate: or(null, atLeastZero),
  endDate: or(null, atLeastZero),
  tz: or(null, text),
  pattern: or(null, text),
  limit: or(null, atLeastZero),
});

export const schedulerRule: Check<Rule> = (value, argument) => {
  const { name, every, offset, startDate, ...others } = ruleFields(value, argument);
  const given = Object.entries(others).filter(([, each]) => each !== null);
  return { name, every, offset, startDate, fields: given.map(([field, each]) => [field, String(each)]) };
};
