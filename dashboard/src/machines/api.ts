// The routes for looking into a machine, and their answers.
import { get, inGroup } from '../server.js';

export interface Machine {
  readonly name: string;
  readonly version: number;
  /** Null if it has no rows: it's a low-level machine, or has had no command. */
  readonly rows: number | null;
  readonly bytes: number | null;
  readonly timers: number;
  readonly failingTimers: number;
  readonly withoutCode: readonly string[];
}

export interface Row {
  readonly key: string;
  /** A field with entries has `type` and `size`, and any other row `value` or `preview`. */
  readonly type?: 'Map' | 'Set';
  readonly size?: number;
  readonly value?: unknown;
  readonly preview?: string;
  readonly etag?: string;
}

export interface Page<Item> {
  readonly size: number;
  readonly items: readonly Item[];
  readonly next: string | null;
}

export interface RowPage extends Page<Row> {
  readonly type: 'fields' | 'Map' | 'Set';
  readonly searched: number;
}

type Parameters = Readonly<Record<string, string | number | boolean | null>>;

export const EVERY_MS = 2000;

/** Leaves out the parameters that are null. */
export function pathOf(rest: string, parameters: Parameters): string {
  const given = Object.entries(parameters).flatMap(([name, value]) => (value === null ? [] : [[name, String(value)]]));
  return inGroup(`/machines${rest}?${new URLSearchParams(given)}`);
}

/** Reads what this node has applied, so that it also works without a quorum. */
export function read<Answer>(rest: string, parameters: Parameters = {}): Promise<Answer> {
  return get<Answer>(pathOf(rest, { ...parameters, read: 'local' }));
}

/** Keeps a poll from being repeated until its question changes. */
export function untilAborted(signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => (signal.aborted ? resolve() : signal.addEventListener('abort', () => resolve())));
}
