// The command `shared`: what the functions of an update have read and changed, and the jobs that they have added.

import { BadCommand, type Draft, list, object, optional, rule, text, type WriteContext, whole } from 'paxmesh/feature';
import { isPath, type Path } from './paths.js';
import type { Json } from './rows.js';

/** A job that a worker has: its queue, its id and the worker's token. Then, if it stores the result of a step: its name and JSON. */
export type HeldJob = readonly [queue: string, id: string, token: string, step?: string, result?: string];

/** What updates need of the feature `job`. */
export interface JobsOfUpdates<Command = unknown> {
  /** Reads a command of BullMQ. Throws BadCommand. */
  readGiven(given: unknown): Command;
  /** Throws BadCommand. */
  runAll(commands: readonly Command[], context: WriteContext): void;
  /** Returns whether the worker with this token still has the job, and has not stored this step. */
  isHeld(job: HeldJob): boolean;
  addStep(queue: string, id: string, ...step: readonly (string | undefined)[]): void;
}

export const SHARED = 'shared';
/** An update usually takes a few milliseconds. A dead server delays the others once, for this long. */
export const RESERVATION_MS = 250;

/** Sets a member, or deletes it. */
export type Change = readonly [Path, Json] | readonly [Path];

export interface Update {
  /** Identifies the server's process. */
  readonly by: string;
  /** The version of the state that the functions saw. */
  readonly base: number;
  readonly reads: readonly Path[];
  /** How long the functions ran, rounded up. */
  readonly runMs?: number;
  readonly changes: readonly Change[];
  /** Commands of BullMQ, as the machine `job` takes them. */
  readonly jobs?: readonly unknown[];
  /** The jobs whose work has called `update`. */
  readonly held?: readonly HeldJob[];
}

export interface UpdateCommand extends Omit<Update, 'jobs' | 'held'> {
  readonly held: readonly HeldJob[];
  readonly jobs: readonly unknown[];
}

/** The updates of this process, by their bytes. Those are for other nodes, and this one needn't parse or check them. */
const own = new WeakMap<Uint8Array, Update>();

/** Nothing in the update may be changed afterwards, except for what it has read. */
export function commandFor(update: Update): Draft & { readonly machine: string } {
  const bytes = Buffer.from(JSON.stringify(update));
  own.set(bytes, update);
  return { machine: SHARED, encoding: 'json', bytes };
}

/** Returns the command, or a BadCommand instead of throwing it. */
export function readUpdate({ bytes }: Draft, machine?: JobsOfUpdates): UpdateCommand | BadCommand {
  try {
    const { by, base, reads, runMs = 0, changes, jobs = [], held = [] } = own.get(bytes) ?? parseUpdate(bytes);
    if (machine === undefined && jobs.length > 0) return new BadCommand('this cluster has no jobs');
    return { by, base, reads, runMs, changes, held, jobs: jobs.map((given) => machine?.readGiven(given)) };
  } catch (error) {
    return error instanceof BadCommand ? error : new BadCommand('this is not an update of shared objects');
  }
}

const change = rule('be a path and a value', (given) => Array.isArray(given) && isPath(given[0]) && given.length <= 2);
const UPDATE = object({
  by: text,
  base: whole,
  reads: list(text),
  runMs: optional(whole),
  changes: list(change),
  jobs: optional(list((given) => given)),
  held: optional(list(list(text, 5, 3))),
});

function parseUpdate(bytes: Uint8Array): Update {
  const json = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString();
  return UPDATE(JSON.parse(json), 'the update') as Update;
}
