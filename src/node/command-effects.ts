// What `apply` of a defined machine does through its context: it sets timers and adds events. Both are work that the command leaves in
// the state, for a later commit. Everything is checked here, because work that failed later would have no caller to tell.
import { types } from 'node:util';
import { isPaxmeshError } from '../../packages/client/src/errors.js';
import { checkMetadata } from '../../packages/client/src/metadata.js';
import { checkOptions } from '../../packages/client/src/options.js';
import { checkJson } from '../../packages/client/src/value.js';
import { asBuffer } from '../base/bytes.js';
import { BadCommand, keyText, TTL_MS_MAX, utf8 } from '../base/checks.js';
import type { Encoding } from '../state/format/command.js';
import type { MachineEvent } from '../state/outbox.js';
import { type Moment, type Timer, WrongReturn } from '../state/state-machine.js';

/** The limit for the command of a timer and for the value of an event. They're exempt from the group's limit for values. */
export const EFFECT_BYTES_MAX = 16 * 1024;
/** The events of a command are appended together, so these limits keep them within one instance. */
export const EVENTS_MAX = 100;
export const COMMAND_EVENT_BYTES_MAX = 256 * 1024;

export class CommandEffects {
  /** In the order of the calls. A name without a timer is cleared. */
  readonly timers: [name: string, timer?: Timer][] = [];
  readonly events: MachineEvent[] = [];
  #eventBytes = 0;

  /** `problemOf` returns why the machine has no function for a command, or null. Throws WrongReturn. */
  setTimer(
    now: Moment,
    problemOf: (command: unknown) => string | null,
    name: unknown,
    when: unknown,
    command: unknown,
  ): void {
    const timer = { name: timerName(name), ...dueTime(when, now), json: timerJson(command, problemOf) };
    this.timers.push([timer.name, timer]);
  }

  /** Throws WrongReturn. */
  clearTimer(name: unknown): void {
    this.timers.push([timerName(name)]);
  }

  /** Copies the value, so the machine can pass a part of its state. Throws WrongReturn. */
  append(stream: unknown, value: unknown, options?: { readonly metadata?: unknown }): void {
    const event = checked('append', (): MachineEvent => {
      if (options) checkOptions(options, { metadata: true });
      const metadata = checkMetadata(options?.metadata);
      const [encoding, text] = encoded(value);
      return [keyText(stream, 'the stream'), encoding, text, metadata ? JSON.stringify(metadata) : null];
    });
    const [, encoding, text] = event;
    const bytes = Buffer.byteLength(text, encoding === 'base64' ? encoding : 'utf8');
    if (bytes > EFFECT_BYTES_MAX)
      throw new WrongReturn('an event is larger than 16 KB; keep the data in the state, and append its id');
    if (this.events.length === EVENTS_MAX || this.#eventBytes + bytes > COMMAND_EVENT_BYTES_MAX)
      throw new WrongReturn('a command can append at most 100 events, with 256 KB in all; set a timer for the rest');
    this.#eventBytes += bytes;
    this.events.push(event);
  }
}

/** As in the client, bytes stay bytes, a string is text, and everything else is JSON. */
function encoded(value: unknown): [Encoding, string] {
  if (types.isUint8Array(value)) return ['base64', asBuffer(value).toString('base64')];
  return typeof value === 'string' ? ['utf8', utf8(value, 'the value')] : ['json', jsonOf(value)];
}

function jsonOf(value: unknown): string {
  checkJson(value);
  const json: string | undefined = JSON.stringify(value);
  if (json === undefined) throw new BadCommand('toJSON must return JSON');
  return json;
}

function timerName(name: unknown): string {
  return checked('the name of a timer', () => keyText(name, 'it'));
}

/** A past date counts as no delay. If it kept its time, a timer that sets itself to that date again would always come before the others. */
function dueTime(when: unknown, now: Moment): Pick<Timer, 'clock' | 'atMs'> {
  if (types.isDate(when) && !Number.isNaN(when.getTime()))
    return when.getTime() > now.wallMs ? { clock: 'wallMs', atMs: when.getTime() } : dueTime(0, now);
  if (typeof when === 'number' && when > TTL_MS_MAX)
    throw new WrongReturn(
      `a timer of ${when} ms would wait for more than ten years; if that is a point in time, pass a Date`,
    );
  if (typeof when === 'number' && Number.isFinite(when))
    return { clock: 'timeMs', atMs: now.timeMs + Math.max(0, Math.ceil(when)) };
  const given = typeof when === 'string' ? `the string "${when.slice(0, 40)}"` : String(when);
  throw new WrongReturn(`the time of a timer must be milliseconds or a Date, not ${given}`);
}

function timerJson(command: unknown, problemOf: (command: unknown) => string | null): string {
  const json = checked('the command of a timer must be JSON', () => jsonOf(command));
  const problem = problemOf(command);
  if (problem !== null) throw new WrongReturn(`in the command of a timer, ${problem}`);
  if (Buffer.byteLength(json) <= EFFECT_BYTES_MAX) return json;
  throw new WrongReturn('the command of a timer is larger than 16 KB; keep the data in the state, and pass its id');
}

/** Turns the errors of the checks that requests go through into WrongReturn, whose message the machine's caller can see. */
function checked<Result>(what: string, check: () => Result): Result {
  try {
    return check();
  } catch (cause) {
    if (!(cause instanceof BadCommand || isPaxmeshError(cause))) throw cause;
    throw new WrongReturn(`${what}: ${cause.message}`, { cause });
  }
}
