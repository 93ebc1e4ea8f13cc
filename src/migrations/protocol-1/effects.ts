// What `apply` did through its context in protocol 1. A call that threw then must throw in a replay, and no other, so this file has
// its own copy of every limit, and none may ever change.
import { types } from 'node:util';
import { asBuffer } from '../../base/bytes.js';
import type { Encoding } from '../../state/format/command.js';
import { type Moment, type Timer, WrongReturn } from '../../state/state-machine.js';
import type { MachineEvent } from './outbox.js';

const NAME_BYTES_MAX = 1024;
/** For the command of a timer, and for the value of an event. */
const VALUE_BYTES_MAX = 16 * 1024;
const DEPTH_MAX = 500;
const EVENTS_MAX = 100;
const COMMAND_EVENT_BYTES_MAX = 256 * 1024;
const METADATA_NAMES_MAX = 16;
const METADATA_BYTES_MAX = 2048;
const DELAY_MS_MAX = 10 * 365 * 24 * 3600 * 1000;

/** Its methods throw WrongReturn. */
export class CommandEffects {
  /** In the order of the calls. A name without a timer is cleared. */
  readonly timers: [name: string, timer?: Timer][] = [];
  readonly events: MachineEvent[] = [];
  #eventBytes = 0;

  /** `problemOf` returns why the machine has no function for a command, or null. */
  setTimer(
    now: Moment,
    problemOf: (command: unknown) => string | null,
    given: unknown,
    when: unknown,
    command: unknown,
  ): void {
    const timer = { name: nameOf(given, 'a timer'), ...dueTime(when, now), json: jsonOf(command) };
    const problem = problemOf(command);
    must(problem === null, `in the command of a timer, ${problem}`);
    must(Buffer.byteLength(timer.json) <= VALUE_BYTES_MAX, 'the command of a timer is larger than 16 KB');
    this.timers.push([timer.name, timer]);
  }

  clearTimer(name: unknown): void {
    this.timers.push([nameOf(name, 'a timer')]);
  }

  append(stream: unknown, value: unknown, options?: { readonly metadata?: unknown }): void {
    must(
      Object.keys(options || {}).every((name) => name === 'metadata'),
      'until the upgrade is finished, append only takes metadata',
    );
    const metadataJson = metadataOf(options?.metadata);
    const [encoding, text] = encoded(value);
    const event: MachineEvent = [nameOf(stream, 'a stream'), encoding, text, metadataJson];
    const bytes = Buffer.byteLength(text, encoding === 'base64' ? encoding : 'utf8');
    must(bytes <= VALUE_BYTES_MAX, 'an event is larger than 16 KB');
    const fits = this.events.length < EVENTS_MAX && this.#eventBytes + bytes <= COMMAND_EVENT_BYTES_MAX;
    must(fits, 'a command can append at most 100 events, with 256 KB in all');
    this.#eventBytes += bytes;
    this.events.push(event);
  }
}

function must(holds: boolean, otherwise: string): asserts holds {
  if (!holds) throw new WrongReturn(otherwise);
}

function isText(value: unknown): value is string {
  return typeof value === 'string' && !/\p{Surrogate}/u.test(value);
}

function isObject(value: unknown): value is object {
  return Object.prototype.toString.call(value) === '[object Object]';
}

function nameOf(name: unknown, what: string): string {
  const isName = isText(name) && name !== '' && !name.includes('\0') && Buffer.byteLength(name) <= NAME_BYTES_MAX;
  must(isName, `the name of ${what} must have 1 to ${NAME_BYTES_MAX} bytes of UTF-8, without NUL`);
  return name as string;
}

function encoded(value: unknown): [Encoding, string] {
  if (types.isUint8Array(value)) return ['base64', asBuffer(value).toString('base64')];
  if (typeof value !== 'string') return ['json', jsonOf(value)];
  must(isText(value), 'an event has a lone surrogate');
  return ['utf8', value];
}

function jsonOf(value: unknown): string {
  const json: string | undefined = isJson(value, 0) ? JSON.stringify(value) : undefined;
  must(json !== undefined, 'an event or the command of a timer must be JSON');
  return json;
}

function isJson(value: unknown, depth: number): boolean {
  if (typeof value === 'string' || typeof value === 'boolean' || value === null || Number.isFinite(value)) return true;
  if (depth === DEPTH_MAX) return false;
  if (Array.isArray(value)) return Array.from(value).every((item) => isJson(item, depth + 1));
  return isObject(value) && Object.values(value).every((member) => member === undefined || isJson(member, depth + 1));
}

function metadataOf(given: unknown): string | null {
  if (given === undefined) return null;
  must(isObject(given), 'metadata must be an object');
  const entries = Object.entries(given).filter(([, value]) => value !== undefined);
  const areTexts = entries.every(
    ([name, value]) => name !== '' && name !== '__proto__' && isText(name) && isText(value),
  );
  const fits = () =>
    entries.length <= METADATA_NAMES_MAX && Buffer.byteLength(entries.flat().join('')) <= METADATA_BYTES_MAX;
  must(areTexts && fits(), 'metadata can have 16 names with string values, and 2 KB in all');
  return entries.length === 0 ? null : JSON.stringify(Object.fromEntries(entries));
}

function dueTime(when: unknown, now: Moment): Pick<Timer, 'clock' | 'atMs'> {
  if (types.isDate(when) && when.getTime() > now.wallMs) return { clock: 'wallMs', atMs: when.getTime() };
  const ms = types.isDate(when) ? 0 * when.getTime() : when;
  must(
    Number.isFinite(ms) && (ms as number) <= DELAY_MS_MAX,
    'the time of a timer must be a Date, or at most ten years in milliseconds',
  );
  return { clock: 'timeMs', atMs: now.timeMs + Math.max(0, Math.ceil(ms as number)) };
}
