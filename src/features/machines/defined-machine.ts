// One definition of `defineMachine`, as the engine sees it.
import { isPaxmeshError } from '../../../packages/client/src/errors.js';
import type { Millis } from '../../core/ids.js';
import { PaxmeshError } from '../../engine/errors.js';
import {
  type AppApplied,
  type AppContext,
  type AppIndexes,
  type AppMachine,
  IndexNotReady,
  type QueryWatcher,
  type Rewrite,
  type RewriteLimits,
} from '../../state/app-machines.js';
import type { FeatureContext } from '../../state/built-in-machine.js';
import { exactCopyOf } from '../../state/copies.js';
import { TOO_MUCH_DATA } from '../../state/execution.js';
import type { Command } from '../../state/format/command.js';
import type { RefusalCode } from '../../state/outcome.js';
import {
  type Draft,
  notPromise,
  type QueryContext,
  type Timer,
  type Timers,
  WrongReturn,
} from '../../state/state-machine.js';
import { MachineCommands } from './commands.js';
import { call, commandIn } from './handlers.js';
import { explained, type MachineHost } from './machine-host.js';
import { Reads } from './objects/reads.js';
import { Session } from './objects/session.js';
import { rewriteSteps } from './rewrite-steps.js';
import { migrateMsFor } from './rewrites.js';
import type { Rules } from './rules.js';
import { accepted, invalid, queryError, queryHandlers } from './schema.js';
import { Attempts, mustLeaveNoPromise, runLimited } from './time-limit.js';
import { MachineTimers } from './timers.js';

/** How long a kind of command that has found the disk full is refused without running. */
const FULL_MS: Millis = 1000;
const FULL_KINDS_MAX = 1000;

export class DefinedMachine implements AppMachine {
  readonly name: string;
  readonly version: number;
  readonly types: AppMachine['types'];
  readonly queryTypes: AppMachine['queryTypes'];
  readonly fields: AppMachine['fields'];
  readonly host: MachineHost;
  readonly timers: MachineTimers;
  readonly #commands: MachineCommands;
  readonly #now: () => Millis;
  /** The kinds of commands that have found the disk full, and until when that counts. */
  readonly #fullKinds = new Set<string>();
  #fullUntil: Millis = Number.NEGATIVE_INFINITY;
  readonly #timersWithoutSpace = new WeakSet<Timer>();

  constructor(host: MachineHost, group: FeatureContext) {
    this.name = host.name;
    this.version = host.newest.version;
    this.types = typesOf(host.rules, 'apply');
    this.queryTypes = typesOf(host.rules, 'query');
    this.fields = new Map(Array.from(host.rules, ([version, { fields }]) => [version, fields]));
    this.host = host;
    this.timers = new MachineTimers(host.catalog, host.name);
    this.#commands = new MachineCommands(host, this.timers, group);
    this.#now = group.tables.work.now;
  }

  get indexes(): AppIndexes {
    return this.host.indexes;
  }

  get definedTimers(): Timers {
    return this.timers.lists;
  }

  /** Only refuses what needs none of the app's code, because a time limit of its own would cost more than the command. */
  checkDraft(draft: Draft & { readonly version?: number | undefined }): Draft {
    if (draft.encoding === 'base64') throw invalid(`machine ${this.name} takes JSON, not bytes`);
    const { newest, running, used } = this.host;
    if (running === undefined) throw new PaxmeshError('needs-upgrade', this.host.lack);
    const { definition } = newest;
    const isCertain = used === 0 || running === newest;
    if (isCertain && definition.schema === undefined && typeof definition.apply !== 'function')
      accepted(definition, commandIn(draft));
    return draft;
  }

  /** Only a run shows that. But even a refusal uses the reserve of a full disk, so it also counts for similar commands for a while. */
  addsState(draft: Draft): boolean {
    return this.#now() < this.#fullUntil && this.#fullKinds.has(kindOf(draft));
  }

  run(command: Command, context: AppContext): AppApplied {
    return this.#commands.run(command, context);
  }

  accepts(draft: Draft): boolean {
    const { interrupter, running } = this.host;
    try {
      return (
        running !== undefined && runLimited(interrupter, () => accepted(running.definition, commandIn(draft))) === null
      );
    } catch (error) {
      if (error instanceof PaxmeshError) return false;
      throw error;
    }
  }

  shown(command: Command): Draft {
    return this.#commands.shown(command);
  }

  undone(command: Command, code: RefusalCode, context: AppContext): void {
    const timer = this.timers.rowOf(command);
    if (timer !== undefined && code === 'too-much-work')
      this.host.hooks.timerFailed?.(this.name, timer.name, new WrongReturn(TOO_MUCH_DATA));
    if (code !== 'store-unavailable') this.timers.failed(command, context);
    else if (timer !== undefined) this.#timersWithoutSpace.add(timer);
    else {
      if (this.#now() >= this.#fullUntil) {
        this.#fullKinds.clear();
        this.#fullUntil = this.#now() + FULL_MS;
      }
      if (this.#fullKinds.size < FULL_KINDS_MAX) this.#fullKinds.add(kindOf(command));
    }
  }

  hasTimer(timer: Timer): boolean {
    return this.timers.rowOf({ timer: timer.name }) === timer;
  }

  waitsForDisk(timer: Timer): boolean {
    return this.#timersWithoutSpace.has(timer);
  }

  /** Returns the answer as JSON that shares nothing with the state. */
  query(query: unknown, { timeMs }: QueryContext, watcher?: QueryWatcher): unknown {
    const { host, name } = this;
    const rules = host.running;
    if (rules === undefined) throw new PaxmeshError('needs-upgrade', host.lack);
    const handlers = queryHandlers(rules.definition, query);
    let answer: unknown;
    const sessions: Session[] = [];
    const attempts = new Attempts();
    try {
      while (attempts.excess === null) {
        const overlays = host.overlays();
        if (!host.isComplete) host.complete(overlays, rules);
        const session = new Session(overlays, host);
        session.isQuery = true;
        session.reads = watcher && new Reads();
        sessions.push(session);
        const run = (): void => {
          const returned = notPromise(call(handlers, session.state, query, contextOf(session, timeMs)));
          mustLeaveNoPromise('query');
          answer = answerOf(returned, name);
          session.mustBeUnchanged();
        };
        const interruption = runLimited(host.interrupter, run, attempts.nextMs);
        if (session.waitsForIndex) throw new IndexNotReady(name);
        if (interruption === null) {
          const { reads } = session;
          if (reads?.isUnknown === false) watcher?.narrow((changed) => reads.listen(host.catalog, name, changed));
          return answer;
        }
        attempts.interrupted(interruption);
      }
    } catch (error) {
      if (sessions.at(-1)?.waitsForIndex) throw new IndexNotReady(name);
      const cause = explained(error);
      if (isPaxmeshError(cause)) throw queryError(cause);
      const detail = cause instanceof WrongReturn ? `: ${cause.message}` : '; see the log of this node';
      throw new PaxmeshError('machine-failed', `the query of machine ${name} failed${detail}`, { cause });
    } finally {
      for (const session of sessions) session.isOpen = false;
      host.flushWarnings();
    }
    const advice = 'look for an endless loop, or replace a large scan with an index';
    throw new PaxmeshError('too-much-work', `the query of machine ${name} ${attempts.excess}; ${advice}`);
  }

  *rewrite(rewrite: Rewrite, limits: RewriteLimits): Generator<Draft | null> {
    const { host } = this;
    const overlays = host.overlays();
    host.complete(overlays, this.#rules(host.used));
    const session = new Session(overlays, host);
    session.canWait = false;
    const { fields } = this.#rules(rewrite.version);
    const state = this.#migrated(session, rewrite.version);
    yield* rewriteSteps(
      session,
      { state, fields, check: (table, row) => host.checkSize(session, table, row) },
      rewrite,
      limits,
    );
  }

  /** Throws what `migrate` throws, and WrongReturn. */
  #migrated(session: Session, version: number): object {
    const { host } = this;
    let { state } = session;
    const run = (): void => {
      for (let next = host.used + 1; next <= version; next++) {
        state = notPromise(this.#rules(next).definition.upgrade?.migrate(state));
        mustLeaveNoPromise('migrate');
        if (typeof state !== 'object' || state === null) throw new WrongReturn('migrate must return the new state');
      }
    };
    const ms = migrateMsFor(host.catalog.rowCount(this.name));
    const advice = 'look for an endless loop, or only change what it must and convert the entries later in a timer';
    try {
      if (runLimited(host.interrupter, run, ms) !== null)
        throw new WrongReturn(`migrate takes more than ${ms} ms; ${advice}`);
    } catch (error) {
      throw explained(error);
    }
    return state as object;
  }

  #rules(version: number): Rules {
    const rules = this.host.rules.get(version);
    if (rules === undefined)
      throw new WrongReturn(`this node lacks version ${version}; add that definition as upgrade.from`);
    return rules;
  }
}

function typesOf(rules: ReadonlyMap<number, Rules>, member: 'apply' | 'query'): AppMachine['types'] {
  return new Map(
    Array.from(rules, ([version, { definition }]) => {
      const handlers = definition[member] ?? {};
      return [version, typeof handlers === 'function' ? null : Object.keys(handlers)];
    }),
  );
}

/** An answer that uses the time can change with any command. */
function contextOf({ reads }: Session, timeMs: Millis): { readonly timeMs: Millis } {
  if (reads === undefined) return { timeMs };
  return {
    get timeMs(): Millis {
      reads.isUnknown = true;
      return timeMs;
    },
  };
}

function answerOf(returned: unknown, machine: string): unknown {
  try {
    return exactCopyOf(returned ?? null);
  } catch (cause) {
    if (!(cause instanceof WrongReturn)) throw cause;
    throw new PaxmeshError('machine-failed', `the answer of machine ${machine} cannot be returned: ${cause.message}`, {
      cause,
    });
  }
}

/** Returns the type of a command, or else the names of its members. */
function kindOf(draft: Draft): string {
  const command = draft.encoding === 'base64' ? null : commandIn(draft);
  const { type } = Object(command);
  return typeof type === 'string' ? type : typeof command === 'object' ? Object.keys(command ?? {}).join() : '';
}
