// Runs the commands of one machine on their proposer.
//
// A time limit costs more than a small command (time-limit.ts), so a command also runs those that follow it in the value, on shared
// overlays. Each of those runs is only used when its command gets its turn, and if exactly the expected commands have changed the
// tables until then. Otherwise it's thrown away, which is one reason why `apply` can run more than once.
//
// The invariants, and what goes wrong without them:
//
// 1. No table changes while a function of the app is on the stack. An interruption could leave it half changed.
// 2. No object of the app survives a run. Each run parses its own command, and copies its own values. Otherwise a run whose value
//    has lost would leave its changes behind for the next one.
// 3. The node that runs `apply` has run its own schema on the caller's command. Otherwise, during a deploy, `apply` would get the
//    output of another version's schema.
// 4. The command that fails a timer also postpones it. Otherwise it would be due again immediately.
import { isPaxmeshError } from '../../../packages/client/src/errors.js';
import type { Millis } from '../../core/ids.js';
import { PaxmeshError } from '../../engine/errors.js';
import { type AppApplied, type AppContext, RunLater } from '../../state/app-machines.js';
import type { FeatureContext } from '../../state/built-in-machine.js';
import { exactCopyOf } from '../../state/copies.js';
import { failure, TOO_MUCH_DATA } from '../../state/execution.js';
import type { Command } from '../../state/format/command.js';
import {
  type Applied,
  ASYNC_APPLY,
  type Draft,
  jsonDraft,
  notPromise,
  WrongReturn,
} from '../../state/state-machine.js';
import { STREAM } from '../../state/stream-values.js';
import { Effects } from './effects.js';
import { call, commandIn, typeProblem } from './handlers.js';
import { checkIndexKeys } from './indexes/keys.js';
import { explained, type MachineHost, type Saved } from './machine-host.js';
import type { Overlays } from './objects/overlay.js';
import { Session } from './objects/session.js';
import { lengthOfStored } from './rows/stored-value.js';
import type { Rules } from './rules.js';
import { accepted, checkNumbers, draftOfAccepted } from './schema.js';
import { Attempts, mustLeaveNoPromise, runLimited } from './time-limit.js';
import type { MachineTimers } from './timers.js';

/** Limits for the commands that share a time limit. */
const AHEAD_MAX = 63;
const AHEAD_MS: Millis = 3;
/** Each changed row adds at least this much to the log. */
const CHANGE_LENGTH_MIN = 8;
/** What readers see of a command that its schema hasn't accepted. The schema may be what removes its secrets. */
const HIDDEN: Draft = jsonDraft(null);

/** One call of `apply`. */
interface Run {
  readonly command: Command;
  readonly session: Session;
  readonly effects: Effects;
  logged: Draft;
  /** Undefined while it runs, and so after an interruption. */
  applied?: Applied & { readonly error?: unknown };
  saved?: Saved;
}

/** Runs from before their turn, and the value, the index and the savepoint that the first of them expects. */
interface Ahead {
  readonly runs: Run[];
  readonly value: object;
  readonly index: number;
  readonly mark: number;
}

export class MachineCommands {
  readonly #host: MachineHost;
  readonly #timers: MachineTimers;
  readonly #group: FeatureContext;
  #ahead: Ahead | null = null;
  /** For the commands and timers that have been interrupted. */
  readonly #attempts = new WeakMap<object, Attempts>();

  constructor(host: MachineHost, timers: MachineTimers, group: FeatureContext) {
    this.#host = host;
    this.#timers = timers;
    this.#group = group;
  }

  shown(command: Command): Draft {
    return command.isUnchecked && this.#host.running?.definition.schema !== undefined ? HIDDEN : command;
  }

  /** Throws RunLater. */
  run(command: Command, context: AppContext): AppApplied {
    const { tables } = this.#group;
    // The tables' own limit is for built-in commands. This one's writes are bounded by their size.
    tables.work.end();
    const rules = this.#rulesFor(command, context);
    if (typeof rules === 'string') return this.#refused(command, context, { rejected: rules, code: 'needs-upgrade' });
    if (context.hasCrashed) return this.#crashed(command, context);
    const initialSize = this.#complete(rules);
    const { index, value } = context;
    const ahead = this.#ahead;
    this.#ahead = null;
    const isValid = ahead?.value === value && ahead.index === index && ahead.mark === tables.begin();
    const runs = isValid && ahead.runs[0]?.command === command ? ahead.runs : this.#runFrom(command, rules, context);
    const { applied, effects, logged, saved, session } = runs.shift() as Run;
    if (session.waitsForIndex) this.#host.indexes.commandWaits();
    if (applied === undefined || session.waitsForIndex) throw new RunLater();
    if ('error' in applied) return { ...this.#refused(command, context, applied), logged, initialSize };
    this.#timers.fired(command);
    if (saved !== undefined) {
      this.#host.commit(saved, value.changesMax);
      for (const [name, timer] of effects.timers) this.#timers.set(name, timer);
      for (const event of effects.events) this.#group.machines.get(STREAM)?.append?.(event, context);
    }
    if (runs.length > 0) this.#ahead = { runs, value, index: index + 1, mark: tables.begin() };
    return 'result' in applied ? { result: applied.result, logged, initialSize } : { ...applied, logged, initialSize };
  }

  /** Returns the rules for the command, or why this node can't run it. A first command gets the newest version that all nodes have. */
  #rulesFor({ version: needed = 1 }: Command, { value }: AppContext): Rules | string {
    const { catalog, name, newest, rules: all, used } = this.#host;
    const common = used || (value.nextVersion?.(name, 0, needed) ?? newest.version);
    const rules = all.get(used || Math.max(common, newest.version - all.size + 1));
    if (rules === undefined) return this.#host.lack;
    if (needed <= rules.version) return rules;
    const why = catalog.headOf(name).failure?.reason ?? 'finish the deploy, and see paxmesh status';
    return `machine ${name} has not switched to version ${needed}: ${why}`;
  }

  /** Returns the size of what `initial` has added. */
  #complete(rules: Rules): number {
    const saved = this.#host.isComplete ? null : this.#host.complete(this.#host.overlays(), rules);
    if (saved === null) return 0;
    this.#host.commit(saved);
    const rows = saved.session.writes.map(([, name, row]) => [name, name, row?.value ?? null, CHANGE_LENGTH_MIN]);
    return 2 * lengthOfStored([rows, rules.fields]);
  }

  #refused(command: Command, context: AppContext, refusal: Applied & { readonly error?: unknown }): AppApplied {
    this.#timers.failed(command, context);
    if (command.timer !== undefined && 'error' in refusal)
      this.#host.hooks.timerFailed?.(command.machine, command.timer, refusal.error);
    return { ...refusal, logged: this.shown(command) };
  }

  #crashed(command: Command, context: AppContext): AppApplied {
    const what = command.timer === undefined ? 'ended' : 'ended or stopped answering';
    const error = new WrongReturn(
      `a process has ${what} while it was about to run this command, which might be the cause`,
    );
    if (command.timer === undefined) return { ...this.#failure(error), logged: this.shown(command) };
    if (this.#timers.crashed(command, context)) return { ...this.#failure(error), logged: command };
    return { rejected: 'the timer runs later', code: 'precondition-failed', logged: command };
  }

  #failure(error: unknown): Applied & { readonly error: unknown } {
    return { rejected: failure(this.#host.name, error).reason, code: 'machine-failed', error };
  }

  /** Runs the command, and under the same time limit those that follow it. They change no table. */
  #runFrom(first: Command, rules: Rules, context: AppContext): Run[] {
    const [host, { now }] = [this.#host, this.#group.tables.work];
    const attemptsOf = (command: Command) => this.#attempts.get(this.#timers.rowOf(command) ?? command);
    const earlier = attemptsOf(first);
    const [runs, overlays, until] = [[] as Run[], host.overlays(), now() + AHEAD_MS];
    if (earlier?.excess) return [{ ...this.#newRun(first, overlays), applied: this.#excess(earlier) }];
    const commands = earlier === undefined ? [first, ...context.upcoming(AHEAD_MAX)] : [first];
    const runAll = (): void => {
      for (const command of commands) {
        const isAhead = command !== first;
        if (isAhead && (now() > until || attemptsOf(command) !== undefined || (command.version ?? 1) > rules.version))
          return;
        const run = this.#newRun(command, overlays);
        runs.push(run);
        run.applied = this.#apply(run, rules, context, context.index + runs.length - 1);
        run.session.isOpen = false;
        // The overlays have no undo, and the promises of a failed command would count for the next one.
        const { hasChanged, waitsForIndex } = run.session;
        if ('error' in run.applied || waitsForIndex || (run.saved === undefined && hasChanged)) return;
      }
    };
    const interruption = runLimited(host.interrupter, runAll, earlier?.nextMs);
    host.flushWarnings();
    if (interruption === null) return runs;
    const last = runs.at(-1);
    if (last === undefined) throw new RunLater();
    last.session.isOpen = false;
    if (last.applied !== undefined || last.session.waitsForIndex) return runs;
    const attempts = attemptsOf(last.command) ?? new Attempts();
    attempts.interrupted(interruption);
    this.#attempts.set(this.#timers.rowOf(last.command) ?? last.command, attempts);
    if (attempts.excess !== null) last.applied = this.#excess(attempts);
    return runs;
  }

  #newRun(command: Command, overlays: Overlays): Run {
    return { command, session: new Session(overlays, this.#host), effects: new Effects(), logged: this.shown(command) };
  }

  #excess({ excess }: Attempts): Applied & { readonly error: unknown } {
    const advice = 'replace a large scan with an index, and continue a bulk change in a timer';
    return tooMuchWork(`the command of machine ${this.#host.name} ${excess}; look for an endless loop, ${advice}`);
  }

  #apply(
    run: Run,
    { definition, indexes, version }: Rules,
    context: AppContext,
    index: number,
  ): NonNullable<Run['applied']> {
    const { command, session, effects } = run;
    const { apply, schema } = definition;
    try {
      let given = commandIn(command);
      if (command.isUnchecked) {
        try {
          checkNumbers(definition.name, command);
          given = accepted(definition, given);
        } catch (error) {
          if (!(error instanceof PaxmeshError)) throw error;
          const { code, message: rejected, extensions: details, cause } = error;
          return code === 'invalid-request'
            ? { rejected, code, details }
            : { rejected, code: 'machine-failed', error: cause };
        }
        if (schema !== undefined) {
          run.logged = draftOfAccepted(given);
          // The output can include objects that the schema keeps, such as a default.
          given = commandIn(run.logged);
        }
      }
      const problem = typeProblem(apply, given);
      if (problem !== null) throw new WrongReturn(`it has no function for the command: ${problem}`);
      const { instance, timeMs, wallMs } = context;
      const ofCommand = effects.context(session, apply, { instance, index, timeMs, wallMs, version });
      const returned = notPromise(call(apply, session.state, given, ofCommand), ASYNC_APPLY);
      mustLeaveNoPromise('apply');
      const result = command.timer === undefined ? resultOf(returned) : null;
      const saved = this.#host.save(session);
      const changes = session.writes.length + effects.events.length + effects.timers.length;
      if (saved.removed.length === 0 && changes * CHANGE_LENGTH_MIN > context.value.changesMax)
        return tooMuchWork(TOO_MUCH_DATA);
      checkIndexKeys(session, indexes);
      run.saved = saved;
      return { result };
    } catch (error) {
      return this.#outcomeOfError(error);
    }
  }

  #outcomeOfError(error: unknown): NonNullable<Run['applied']> {
    if (!isPaxmeshError(error, 'command-rejected')) return this.#failure(explained(error));
    try {
      mustLeaveNoPromise('apply');
      return { rejected: error.message, details: exactCopyOf(error.details) as typeof error.details };
    } catch (cause) {
      return this.#failure(cause);
    }
  }
}

function tooMuchWork(rejected: string): Applied & { readonly error: unknown } {
  return { rejected, code: 'too-much-work', error: new WrongReturn(rejected) };
}

function resultOf(returned: unknown): unknown {
  try {
    return exactCopyOf(returned ?? null);
  } catch (cause) {
    throw cause instanceof WrongReturn
      ? new WrongReturn(`its result must be JSON, but ${cause.message}`, { cause })
      : cause;
  }
}
