// Calls a user's machine as a node would, and checks what each call returns.
import { isUtf8 } from 'node:buffer';
import { setTimeout as sleep } from 'node:timers/promises';
import { inspect, isDeepStrictEqual } from 'node:util';
import { copyOf, jsonCopyOf, strictJsonOf } from '../../state/copies.js';
import { outcomeOf } from '../../state/execution.js';
import {
  type Applied,
  checkedDraft,
  type Draft,
  type MachineContext,
  notPromise,
  type Rejected,
  type StateMachine,
  WrongReturn,
} from '../../state/state-machine.js';
import { BrokenRule, type Rule } from './rules.js';

/** An instance of the log, and what it did on the first machine. */
export interface Entry {
  /** Names the command in messages. */
  readonly label: string;
  readonly context: MachineContext;
  /** What the caller sent. Absent in commands of `due`. */
  readonly sent?: Draft | undefined;
  /** What `apply` gets. Absent before the first command, and if `beforePropose` refused it. */
  draft?: Draft;
  outcome?: Outcome;
  state?: State;
}

export type Outcome = { readonly result: unknown } | Rejected | { readonly throws: string };

/** All that a machine shows of its state. */
export interface State {
  /** By the call that returned them. */
  readonly answers: Map<string, unknown>;
  readonly chunks: readonly Buffer[] | undefined;
}

/** How long a database can take to finish its writes. */
const WRITE_MS_MAX = 1000;

export class Replica {
  readonly machine: StateMachine;
  /** Whether its database has ever been behind, so that its snapshots depend on timing. */
  writesLater = false;
  /** The last instance that its database has to store. */
  #toStore: number | null = null;

  constructor(machine: StateMachine) {
    this.machine = machine;
  }

  broken(rule: Rule, { label }: Entry, found: string, cause?: unknown): BrokenRule {
    return new BrokenRule(this.machine.name, rule, label, found, cause);
  }

  /** Returns the command for the log, or why there is none. */
  beforePropose(entry: Entry, sent: Draft): Draft | Outcome {
    if (this.machine.beforePropose === undefined) return sent;
    return this.#mayThrow('beforePropose', entry, () => {
      const returned = this.#call('beforePropose', ownDraft(sent), agreedAt(entry));
      if ('rejected' in Object(returned)) return outcomeFrom(returned);
      return ownDraft(checkedDraft('beforePropose', returned, Infinity));
    });
  }

  due(entry: Entry): Draft {
    return this.#must('due', entry, () => {
      return ownDraft(checkedDraft('due', this.#call('due', entry.context.timeMs, agreedAt(entry)), Infinity));
    });
  }

  apply(entry: Entry, draft: Draft): Outcome {
    const { name, commit, checkpointInstance } = this.machine;
    const { instance } = entry.context;
    const id = { origin: entry.sent === undefined ? 'test$' : 'test', sequence: instance };
    const command = { id, machine: name, ...ownDraft(draft), key: null, ifMaster: null };
    const outcome = this.#mayThrow('returns', entry, () => {
      return outcomeFrom(this.#call('apply', command, { ...entry.context }));
    });
    if (checkpointInstance !== undefined && commit === undefined && 'result' in outcome) this.#toStore = instance;
    return outcome;
  }

  /** Called when a node has given the machine an instance that its database has to store. */
  mustStore(instance: number): void {
    if (this.machine.checkpointInstance !== undefined) this.#toStore = instance;
  }

  commit(entry: Entry): void {
    if (this.machine.checkpointInstance === undefined) return;
    this.#must('commit', entry, () => this.#call('commit', entry.context.instance));
    if (this.machine.commit !== undefined) this.#toStore = entry.context.instance;
    this.writesLater ||= !this.#isStored();
  }

  /** Does not call the method `without`. */
  async state(entry: Entry, queries: readonly (string | null)[], without?: string): Promise<State> {
    const has = (method: keyof StateMachine) => method !== without && this.machine[method] !== undefined;
    const answers = new Map<string, unknown>();
    if (has('due')) answers.set('dueAtMs', this.machine.dueAtMs ?? null);
    if (has('digest')) {
      const digest = this.#must('digest', entry, () => this.#call('digest', agreedAt(entry)));
      answers.set('digest()', digest);
    }
    const context = { machine: this.machine.name, timeMs: entry.context.timeMs };
    for (const query of has('query') ? queries : []) {
      // The queries are guesses, so the machine can refuse them.
      const answer = this.#mayThrow('query', entry, () => copyOf(this.#call('query', query, context)));
      answers.set(`query(${JSON.stringify(query)})`, answer);
    }
    return { answers, chunks: has('snapshot') ? await this.snapshot(entry) : undefined };
  }

  /** Calls `meanwhile` at the first moment at which a node could apply further commands. */
  async snapshot(entry: Entry, meanwhile?: () => void): Promise<Buffer[]> {
    const copies: Buffer[] = [];
    const take = (chunk: unknown): void => {
      if (!(chunk instanceof Uint8Array)) throw new WrongReturn(`a chunk is ${shown(chunk)}, not bytes`);
      copies.push(Buffer.from(chunk));
    };
    try {
      const chunks = Object(this.#call('snapshot', agreedAt(entry)));
      if (Symbol.iterator in chunks) for (const chunk of chunks) take(chunk);
      else if (Symbol.asyncIterator in chunks) {
        const iterator: AsyncIterator<unknown> = chunks[Symbol.asyncIterator]();
        let [next] = await Promise.all([iterator.next(), meanwhile?.()]);
        for (; next.done !== true; next = await iterator.next()) take(next.value);
      } else throw new WrongReturn('it returns no chunks');
    } catch (error) {
      throw this.#failed('snapshot', entry, error);
    }
    return copies;
  }

  /** Returns the function that switches to the state after `entry`. */
  async restore(entry: Entry, chunks: readonly Buffer[]): Promise<() => void> {
    const stream = (async function* () {
      yield* chunks;
    })();
    try {
      const install = await this.machine.restore?.(stream, agreedAt(entry));
      if (typeof install !== 'function') throw new WrongReturn(`it returns ${shown(install)}, not a function`);
      return () => this.#must('restore', entry, () => install(entry.context.instance));
    } catch (error) {
      throw this.#failed('restore', entry, error);
    }
  }

  /** Returns false if the machine might still write to its folder. */
  async close(): Promise<boolean> {
    const until = performance.now() + WRITE_MS_MAX;
    const hasDatabase = this.machine.checkpointInstance !== undefined;
    const own = this.machine as StateMachine & Partial<AsyncDisposable & Disposable & { close(): unknown }>;
    const close = own[Symbol.asyncDispose] ?? own[Symbol.dispose] ?? (hasDatabase ? own.close : undefined);
    while (!this.#isStored() && performance.now() < until) await sleep(2);
    if (typeof close !== 'function') return this.#isStored();
    await close.call(own);
    return true;
  }

  #isStored(): boolean {
    return this.#toStore === null || (this.machine.checkpointInstance?.() ?? -1) >= this.#toStore;
  }

  #call(method: keyof StateMachine, ...args: unknown[]): unknown {
    return notPromise(
      (this.machine[method] as ((...args: unknown[]) => unknown) | undefined)?.apply(this.machine, args),
    );
  }

  #must<T>(rule: Rule, entry: Entry, run: () => T): T {
    try {
      return run();
    } catch (error) {
      throw this.#failed(rule, entry, error);
    }
  }

  #mayThrow<T>(rule: Rule, entry: Entry, run: () => T): T | Outcome {
    try {
      return run();
    } catch (error) {
      if (error instanceof WrongReturn) throw this.#failed(rule, entry, error);
      return { throws: String(error) };
    }
  }

  #failed(rule: Rule, entry: Entry, error: unknown): BrokenRule {
    if (error instanceof WrongReturn) return this.broken(rule, entry, error.message);
    return this.broken(rule, entry, `it throws ${String(error)}`, error);
  }
}

function agreedAt({ context: { version } }: Entry) {
  return { version };
}

function ownDraft({ encoding, bytes }: Draft): Draft {
  return { encoding, bytes: Buffer.from(bytes) };
}

export function outcomeFrom(returned: unknown): Outcome {
  if (typeof returned !== 'object') throw new WrongReturn(`it returns ${shown(returned)}`);
  const { result, rejected, details } = Object(returned);
  const copy = jsonCopyOf('result' in Object(returned) ? { result: result ?? null } : { rejected, details });
  outcomeOf(returned as Applied);
  return copy as Outcome;
}

/** The text of an error stays on its node, so it can differ. */
export function isSame(one: unknown, other: unknown): boolean {
  return isDeepStrictEqual(one, other) || [one, other].every((each) => 'throws' in Object(each));
}

const SHOWN_MAX = 100;

export function textOf(value: unknown): string {
  if (typeof value !== 'object' && typeof value !== 'string') return String(value);
  if (!(value instanceof Uint8Array)) {
    try {
      return strictJsonOf(value);
    } catch {
      // An answer can be a Map, for example.
      return inspect(value, { breakLength: Number.POSITIVE_INFINITY, depth: null });
    }
  }
  const bytes = Buffer.from(value);
  return isUtf8(bytes) && !bytes.includes(0) ? bytes.toString() : `0x${bytes.toString('hex')}`;
}

/** Returns a short text on one line. */
export function shown(value: unknown, from = 0): string {
  const text = textOf(value);
  const excerpt = text.slice(from, from + SHOWN_MAX).replace(/\p{Cc}/gu, (each) => JSON.stringify(each).slice(1, -1));
  return `${from > 0 ? '…' : ''}${excerpt || 'empty'}${text.length > from + SHOWN_MAX ? '…' : ''}`;
}

/** Shows two values around their first difference. */
export function contrast(actual: unknown, expected: unknown): string {
  const [one, other] = [textOf(actual), textOf(expected)];
  let same = 0;
  while (same < one.length && one[same] === other[same]) same += 1;
  const from = same < SHOWN_MAX - 20 ? 0 : same - 20;
  return `${shown(actual, from)} instead of ${shown(expected, from)}`;
}
