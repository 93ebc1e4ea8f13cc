// What `apply` does through its context: it sets timers and appends events. All of that is checked immediately, but only changes
// rows after `apply` has returned.
import { types } from 'node:util';
import type { CommandContext } from '../../../packages/client/src/define-machine.js';
import { isPaxmeshError } from '../../../packages/client/src/errors.js';
import { checkMetadata } from '../../../packages/client/src/metadata.js';
import { checkOptions } from '../../../packages/client/src/options.js';
import { stringifyForMachine, stringifyJson } from '../../../packages/client/src/stringify-json.js';
import { BadCommand, keyText, optional, TTL_MS_MAX, ttlMs, utf8 } from '../../base/checks.js';
import { type MachineContext, type Moment, type Timer, WrongReturn } from '../../state/state-machine.js';
import type { NewStreamValue } from '../../state/stream-values.js';
import { type AnyHandlers, typeProblem } from './handlers.js';
import type { Session } from './objects/session.js';
import type { TimerRow } from './rows/timer-table.js';

export const TIMER_BYTES_MAX = 16 * 1024;

const TTL = optional(ttlMs, null);

export class Effects {
  /** In the order of the calls. A name without a timer is cleared. */
  readonly timers: [name: string, timer?: TimerRow][] = [];
  readonly events: NewStreamValue[] = [];

  /** The functions of the context throw WrongReturn. */
  context(session: Session, apply: AnyHandlers, at: MachineContext & Moment): CommandContext {
    const { instance: instanceId, index, timeMs, wallMs, version } = at;
    const isOpen = (): boolean => {
      session.mustBeOpen();
      return session.isOpen;
    };
    return {
      instanceId,
      index,
      timeMs,
      wallMs,
      version,
      setTimer: (given, when, command) => {
        if (!isOpen()) return;
        const [name, { clock, atMs }] = [timerName(given), dueTime(when, at)];
        this.timers.push([name, { name, clock, atMs, json: timerJson(command, apply), failures: 0, crashes: 0 }]);
      },
      clearTimer: (name) => void (isOpen() && this.timers.push([timerName(name)])),
      append: (stream, value, options) => void (isOpen() && this.events.push(eventOf(stream, value, options))),
    };
  }
}

/** Copies the value, so the machine can pass a part of its state. As in the client, a string is text, and bytes stay bytes. */
function eventOf(stream: unknown, value: unknown, options?: { metadata?: unknown; ttlMs?: unknown }): NewStreamValue {
  return checked('append', () => {
    if (options) checkOptions(options, { metadata: true, ttlMs: true });
    const metadata = checkMetadata(options?.metadata);
    const encoding = types.isUint8Array(value) ? 'base64' : typeof value === 'string' ? 'utf8' : 'json';
    const contents =
      encoding === 'json' ? stringifyJson(value) : encoding === 'utf8' ? utf8(value, 'the value') : value;
    return {
      stream: keyText(stream, 'the stream'),
      encoding,
      bytes: Buffer.from(contents as string),
      metadataJson: metadata ? JSON.stringify(metadata) : null,
      ttlMs: TTL(options?.ttlMs, 'ttlMs'),
    };
  });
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

function timerJson(command: unknown, apply: AnyHandlers): string {
  const json = checked('the command of a timer must be JSON', () => stringifyForMachine(command));
  const problem = typeProblem(apply, command);
  if (problem !== null) throw new WrongReturn(`in the command of a timer, ${problem}`);
  if (Buffer.byteLength(json) <= TIMER_BYTES_MAX) return json;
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
