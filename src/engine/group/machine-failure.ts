// What the log says about an error in a user's machine.
import { inspect } from 'node:util';
import { IndexFailed, WrongReturn } from '../../state/state-machine.js';

const REASON_LENGTH_MAX = 2000;

/** Logs an error. `where` names the machine, and the command or the member that has failed. */
export type MachineFailed = (where: Readonly<Record<string, string | number>>, error: unknown) => void;

export function describeFailure(error: unknown): { readonly at?: string; readonly reason: string } {
  if (error instanceof IndexFailed)
    return { ...describeFailure(error.cause), reason: error.detail.slice(0, REASON_LENGTH_MAX) };
  // The message of WrongReturn says everything, and its stack begins in our own code.
  if (error instanceof WrongReturn) return { reason: error.message.slice(0, REASON_LENGTH_MAX) };
  if (!(error instanceof Error)) return { reason: inspect(error).slice(0, REASON_LENGTH_MAX) };
  const frames = Array.from(String(error.stack).matchAll(/^ +at (.*)$/gm), ([, frame = '']) => frame);
  // If a library has thrown, the app's call of it says more.
  const at = frames.find((frame) => /:\d+\)?$/.test(frame) && !/node_modules|\bnode:/.test(frame)) ?? frames[0];
  return { ...(at && { at }), reason: String(error).slice(0, REASON_LENGTH_MAX) };
}
