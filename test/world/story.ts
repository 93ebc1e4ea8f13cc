// What happened in a run, in plain words: every call of a client with its requests, and every fault.
import type { World } from './time.js';

interface Line {
  readonly atMs: number;
  readonly who: string;
  readonly text: string;
  /** When a call ended and with which result, and its requests when it needed several. */
  result?: string;
  readonly requests?: string[];
}

/** A rule of a workload is broken. `about` names what the story must tell of: keys, locks, clients. */
export class Violation extends Error {
  readonly about: readonly string[];

  constructor(message: string, about: readonly string[]) {
    super(message);
    this.about = about;
  }
}

const LINES_MAX = 40;
const TEXT_MAX = 160;
/** Most requests that are shown for one call. A worker sends thousands. */
const REQUESTS_MAX = 10;

export class Story {
  readonly #world: World;
  readonly #lines: Line[] = [];
  /** The last call of each client. */
  readonly #calls = new Map<string, Line>();

  constructor(world: World) {
    this.#world = world;
  }

  add(who: string, text: string): void {
    this.#lines.push({ atMs: this.#world.now, who, text });
  }

  /** Returns an object that does the same, and tells each of its calls that takes time. */
  recorded<Target extends object>(target: Target, who: string, name: string): Target {
    const proxy = new Proxy(target, {
      get: (_, member) => {
        const value = Reflect.get(target, member, target) as unknown;
        if (typeof member === 'symbol' && typeof value !== 'function') return value;
        const path = typeof member === 'symbol' ? name : `${name}${name === '' ? '' : '.'}${member}`;
        if (typeof value !== 'function') return isClient(value) ? this.recorded(value, who, path) : value;
        return (...args: unknown[]) => {
          const text = `${path}(${args.map(inWords).join(', ')})`;
          const result = value.apply(target, args);
          if (result instanceof Promise) return this.#call(who, text, result);
          if (result !== target) return isClient(result) ? this.recorded(result, who, text) : result;
          // A transaction, which is told as a whole when it is committed.
          name = text;
          return proxy;
        };
      },
    });
    return proxy;
  }

  /** Sends the requests of a client, and tells them with its last call. */
  fetch(who: string): typeof fetch {
    return async (input, init) => {
      const startedAt = this.#world.now;
      const requests = this.#calls.get(who)?.requests;
      const { port, pathname } = new URL(String(input));
      const text = `${init?.method ?? 'GET'} ${pathname.replace('/v1/groups/main', '')} at port ${port}`;
      const ended = (how: unknown): void =>
        void requests?.push(`${text}: ${how} after ${(this.#world.now - startedAt).toFixed(0)} ms`);
      try {
        const response = await fetch(input, init);
        ended(response.status);
        return response;
      } catch (error) {
        ended(error);
        throw error;
      }
    };
  }

  async #call(who: string, text: string, promise: Promise<unknown>): Promise<unknown> {
    const line: Line = { atMs: this.#world.now, who, text, requests: [] };
    this.#lines.push(line);
    this.#calls.set(who, line);
    const ended = (result: string): void => {
      line.result = `${result} after ${(this.#world.now - line.atMs).toFixed(0)} ms`;
    };
    try {
      const result = await promise;
      ended(isClient(result) || result instanceof Map ? 'ok' : inWords(result));
      return isClient(result) ? this.recorded(result, who, text) : result;
    } catch (error) {
      const { code, outcome } = error as { code?: string; outcome?: string };
      ended(code === undefined ? String(error) : `${code} (outcome ${outcome})`);
      throw error;
    }
  }

  includes(text: string): boolean {
    return this.#lines.some((line) => line.text === text);
  }

  /** The last lines about these things, and all faults. */
  about(things: readonly string[]): string[] {
    const lines = this.#lines.filter(
      ({ who, text }) => who === 'fault' || things.some((thing) => who === thing || text.includes(thing)),
    );
    return lines
      .slice(-LINES_MAX)
      .flatMap(({ atMs, who, text, result, requests = [] }) => [
        `${(atMs / 1000).toFixed(3).padStart(9)} s  ${who.padEnd(10)} ${text}${result === undefined ? '' : ` → ${result}`}`,
        ...(requests.length > 1 ? requests.slice(-REQUESTS_MAX).map((request) => `${' '.repeat(26)}${request}`) : []),
      ]);
  }
}

/** An object of the client, as opposed to data. */
function isClient(value: unknown): value is object {
  if (typeof value !== 'object' || value === null || value instanceof Map || value instanceof AbortSignal) return false;
  return ![Object.prototype, Array.prototype, null].includes(Object.getPrototypeOf(value));
}

function inWords(value: unknown): string {
  if (typeof value === 'function') return '…';
  const text = JSON.stringify(value) ?? 'nothing';
  return text.length > TEXT_MAX ? `${text.slice(0, TEXT_MAX)}…` : text;
}
