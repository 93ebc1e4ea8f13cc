// A second implementation of the machines from `defineMachine`. It runs the scripts in the chosen log on real objects, and never
// looks at a node's rows or timers. So it knows what each command must answer and append, and which state each instance leaves.
//
// A command runs on its proposer, so the log says which random numbers it got, and whether a flaky one threw.
import { isDeepStrictEqual } from 'node:util';
import type { GroupId, InstanceId, NodeId } from '../../../src/core/ids.js';
import type { Command } from '../../../src/state/format/command.js';
import { recordedOutcomeOf } from '../../../src/state/format/execution-result.js';
import type { StreamValue } from '../../../src/state/format/stream-values.js';
import type { CommandOutcome } from '../../../src/state/outcome.js';
import { canRun, EVENT_MACHINES } from '../node/event-machines.js';
import type { SimNode } from '../node/node.js';
import * as scripts from '../node/scripts.js';
import { demand } from '../violation.js';
import { RewritesModel } from './rewrites-model.js';
import type { Effect, Moment, StreamsModel } from './streams-model.js';

/** A timer with this delay is never due within a run. */
export const DISTANT_MS = 3_600_000;
/** A run doesn't wait for a timer that has been postponed for longer. */
const AWAITED_PAUSE_MS_MAX = 15_000;
const FAILED_MS = 1000;
const CRASHED_MS = 3000;

interface ModelEvent {
  readonly stream: string;
  readonly valueJson: string;
  readonly metadataJson: string | null;
}

interface ModelTimer {
  readonly script: scripts.Script;
  readonly clock: 'timeMs' | 'wallMs';
  readonly atMs: number;
  /** The true time before which it must not fire, counted from the client's request. */
  readonly notBefore: number;
  readonly isAwaited: boolean;
  readonly failures: number;
  readonly crashes: number;
}

interface Machine {
  readonly name: string;
  state: scripts.ScriptState;
  /** 0 until the log has shown it. */
  version: number;
  readonly timers: Map<string, ModelTimer>;
  /** The sum of the state after each instance that may have changed it. */
  readonly sums: [instance: InstanceId, sum: number][];
}

/** A command at its place in the log. */
interface Call {
  readonly machine: Machine;
  readonly script: scripts.Script;
  readonly moment: Moment;
  readonly where: string;
  /** The true time from which its durations count. */
  readonly since: number;
}

export class EventsModel {
  readonly counts = {
    events: 0,
    'undone commands': 0,
    'fired durations': 0,
    'fired dates': 0,
    'cleared or replaced timers': 0,
    'postponed timers': 0,
    'commands blamed for a crash': 0,
    'commands of a newer app': 0,
    migrations: 0,
  };
  readonly rewrites: RewritesModel;
  readonly #group: GroupId;
  readonly #streams: StreamsModel;
  readonly #now: () => number;
  readonly #machines = new Map(EVENT_MACHINES.map((name) => [name, newMachine(name)]));

  constructor(group: GroupId, streams: StreamsModel, now: () => number) {
    this.#group = group;
    this.#streams = streams;
    this.#now = now;
    this.rewrites = new RewritesModel(group, (name, version, instance) => this.#rewritten(name, version, instance));
  }

  /** Runs the command of a client or a timer. `added` has its values of streams, and `sentAt` returns when a client sent it. */
  run(command: Command, moment: Moment, added: readonly StreamValue[], sentAt: (n: number) => number): Effect {
    const machine = this.#machines.get(command.machine) as Machine;
    const script: scripts.Script = JSON.parse(Buffer.from(command.bytes).toString());
    const where = `${this.#group}/${moment.instance}.${moment.index} of ${machine.name}`;
    const timer = command.timer === undefined ? undefined : machine.timers.get(command.timer);
    const call = { machine, script, moment, where, since: timer?.notBefore ?? sentAt(script.n) };
    const outcome = command.executionResult && recordedOutcomeOf(command.executionResult);
    demand(!!outcome, 'all-or-nothing', () => `${where} has no outcome in the log`);
    this.rewrites.mustNotRun(machine.name, where);
    const effect = this.#runCall(call, command.timer, outcome, added);
    machine.sums.push([moment.instance, scripts.sumOf(machine.state)]);
    return effect;
  }

  #runCall(call: Call, timer: string | undefined, outcome: CommandOutcome, added: readonly StreamValue[]): Effect {
    const { machine, script, moment, where } = call;
    if (timer !== undefined) {
      const due = machine.timers.get(timer);
      demand(due !== undefined && isDeepStrictEqual(due.script, script), 'timers-fire-once', () => {
        return `${where} runs the timer ${timer}, which has fired, or was cleared or replaced`;
      });
      demand(moment[due.clock] >= due.atMs, 'never-early', () => `${where} runs the timer ${timer}, which isn't due`);
    }
    if (!outcome.applied) {
      demand(added.length === 0, 'all-or-nothing', () => `${where} is refused, but has events`);
      this.#refused(call, timer, outcome.code, outcome.reason);
      return { code: outcome.code, result: null };
    }
    demand(['return', 'flaky'].includes(script.ending), 'all-or-nothing', () => `${where} must ${script.ending}`);
    if (timer !== undefined) this.#fire(call, timer);
    const { luck, increment } = added[0] === undefined ? scripts.PLAIN : JSON.parse(String(added[0].bytes));
    machine.version ||= Object(outcome.result).version;
    const events = this.#applyEffects(call, { luck, increment });
    scripts.change(machine.state, script, { luck, increment });
    const result = timer === undefined ? scripts.resultOf(machine.state, script, machine.version) : null;
    demand(isDeepStrictEqual(outcome.result, result), 'all-or-nothing', () => {
      return `${where} returns ${JSON.stringify(outcome.result)}, not ${JSON.stringify(result)}`;
    });
    this.#append(added.map(eventIn), events, moment);
    return { code: null, result };
  }

  #refused(call: Call, timer: string | undefined, code: string, reason: string): void {
    const { script, where } = call;
    // A process that has announced a command and is gone might have been ended by it (announcements.ts).
    const isBlamed =
      this.rewrites.hasAnnouncements && /a process has ended|stopped answering|the timer runs later/.test(reason);
    const lacksCode = code === 'needs-upgrade' || (script.type === 'mark' && reason.includes('has no function'));
    demand(isBlamed || lacksCode || code === REFUSALS[script.ending], 'honest-outcome', () => {
      return `${where} must ${script.ending}, but is refused with ${code}: ${reason}`;
    });
    this.counts[isBlamed ? 'commands blamed for a crash' : 'undone commands']++;
    if (timer === undefined) return;
    if (code === 'command-rejected') this.#fire(call, timer);
    else this.#postpone(call, timer, isBlamed);
  }

  #postpone({ machine, moment }: Call, name: string, isCrash: boolean): void {
    const timer = machine.timers.get(name) as ModelTimer;
    const { crashes, failures, script } = timer;
    const pauseMs = isCrash ? CRASHED_MS * 4 ** crashes : FAILED_MS * 2 ** failures;
    const isAwaited = pauseMs <= AWAITED_PAUSE_MS_MAX && (isCrash || script.ending !== 'throw');
    const counted = isCrash ? { crashes: crashes + 1 } : { failures: failures + 1 };
    machine.timers.set(name, { ...timer, ...counted, clock: 'timeMs', atMs: moment.timeMs + pauseMs, isAwaited });
    this.counts['postponed timers']++;
  }

  #fire({ machine, where }: Call, name: string): void {
    const { clock, notBefore } = machine.timers.get(name) as ModelTimer;
    // The group's time has whole milliseconds.
    demand(this.#now() + 1 >= notBefore, 'never-early', () => {
      return `${where} fires ${name} ${notBefore - this.#now()} ms before its time`;
    });
    machine.timers.delete(name);
    this.counts[clock === 'timeMs' ? 'fired durations' : 'fired dates']++;
  }

  /** Sets and clears the script's timers, and returns its events. */
  #applyEffects({ machine, script, moment, since }: Call, variant: scripts.Variant): readonly ModelEvent[] {
    if (script.type === 'mark') this.counts['commands of a newer app']++;
    const events: ModelEvent[] = [];
    for (const step of script.steps) {
      if (step.op === 'append') {
        const valueJson = JSON.stringify(scripts.eventOf(step.text, machine.state, machine.version, variant));
        const metadataJson = step.metadata === undefined ? null : JSON.stringify(step.metadata);
        events.push({ stream: step.stream, valueJson, metadataJson });
      } else if (step.op !== 'change' && machine.timers.delete(step.name)) this.counts['cleared or replaced timers']++;
      if (step.op !== 'set') continue;
      // A date that has passed counts as no delay, even if the next proposer's clock is behind.
      const clock = step.isDate && step.ms > 0 ? 'wallMs' : 'timeMs';
      const notBefore = since + (step.isDate ? 0 : Math.max(0, step.ms));
      const due = { clock, atMs: moment[clock] + step.ms, notBefore, isAwaited: step.ms !== DISTANT_MS } as const;
      machine.timers.set(step.name, { script: step.later, ...due, failures: 0, crashes: 0 });
    }
    return events;
  }

  #append(given: readonly ModelEvent[], events: readonly ModelEvent[], moment: Moment): void {
    demand(isDeepStrictEqual(given, events), 'events-once-in-order', () => {
      return `${this.#group}/${moment.instance} appends ${JSON.stringify(given)}, not ${JSON.stringify(events)}`;
    });
    for (const event of events) this.#streams.appendEvent(event, moment);
    this.counts.events += events.length;
  }

  #rewritten(name: string, version: number, instance: InstanceId): void {
    const machine = this.#machines.get(name) as Machine;
    this.counts.migrations++;
    machine.state = { ...scripts.migrate(machine.state), marks: new Set() };
    machine.version = version;
    machine.sums.push([instance, scripts.sumOf(machine.state)]);
  }

  /** A node has answered a query with this sum, after it has applied `instance`. */
  onQuery(node: NodeId, name: string, instance: InstanceId, sum: unknown): void {
    const [at, expected] = this.#machines.get(name)?.sums.findLast(([each]) => each <= instance) ?? [];
    demand(sum === expected, 'all-or-nothing', () => {
      return `${node} ${this.#group} has another state of ${name} after ${instance} than the one since ${at}`;
    });
  }

  /** Says which timer has yet to fire or which rewrite has yet to end, or returns null. */
  lackAmong(living: readonly SimNode[]): string | null {
    const apps = living.flatMap(({ id, running }) => {
      const members = running?.group(this.#group)?.members.list().members ?? [];
      return running && members.some((member) => member.id === id && member.role === 'voter') ? running.app : [];
    });
    for (const { name: machine, timers, version } of this.#machines.values()) {
      if (this.rewrites.isRunning(machine)) return `${this.#group} has not rewritten ${machine}`;
      for (const [name, { clock, atMs, isAwaited, script }] of timers) {
        if (isAwaited && apps.some((app) => canRun(app, machine, version, script)))
          return `${this.#group} has not fired ${name} of ${machine}, which is due at ${clock} ${atMs}`;
      }
    }
    return null;
  }
}

/** The code with which a script can end. */
const REFUSALS = {
  return: null,
  reject: 'command-rejected',
  throw: 'machine-failed',
  flaky: 'machine-failed',
  overflow: 'too-much-work',
} as const;

function newMachine(name: string): Machine {
  const state = { ...scripts.initialState(), marks: new Set<number>() };
  return { name, state, version: 0, timers: new Map(), sums: [[-1, scripts.sumOf(state)]] };
}

function eventIn({ stream, bytes, metadataJson }: StreamValue): ModelEvent {
  return { stream, valueJson: String(bytes), metadataJson };
}
