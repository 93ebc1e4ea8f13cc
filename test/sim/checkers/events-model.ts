// A second implementation of the events and timers of defined machines. It runs the scripts in the chosen log, and never looks at a
// node's outbox or timers. So it knows which events the log must append next, and which timers' commands must have an effect.
import { isDeepStrictEqual } from 'node:util';
import type { InstanceId } from '../../../src/core/ids.js';
import type { StreamValue } from '../../../src/state/format/stream-values.js';
import { demand, Violation } from '../violation.js';
import { EVENT_MACHINES, type Script } from '../world/event-machines.js';
import type { Effect, Moment, StreamsModel } from './streams-model.js';

/** A timer with this delay is never due within a run. */
export const DISTANT_MS = 3_600_000;

export interface ModelEvent {
  readonly stream: string;
  readonly valueJson: string;
  readonly metadataJson: string | null;
}

/** The events of one command. */
export interface ModelEvents {
  readonly instance: InstanceId;
  readonly index: number;
  readonly events: readonly ModelEvent[];
  /** The instance that has appended them, or Infinity. */
  appendedAt: InstanceId;
}

export interface ScriptEffect extends Effect {
  /** Absent if the script has left none. */
  readonly events?: ModelEvents | undefined;
}

interface ModelTimer {
  readonly script: Script;
  readonly clock: 'timeMs' | 'wallMs';
  readonly atMs: number;
  /** The true time before which it must not fire, counted from the client's request. */
  readonly notBefore: number;
  readonly isDistant: boolean;
}

interface Machine {
  runs: number;
  readonly timers: Map<string, ModelTimer>;
}

export class EventsModel {
  readonly counts = {
    events: 0,
    'events of failed commands': 0,
    'fired durations': 0,
    'fired dates': 0,
    'cleared or replaced timers': 0,
    'skipped timers': 0,
  };
  readonly #where: string;
  readonly #streams: StreamsModel;
  readonly #now: () => number;
  readonly #machines = new Map(EVENT_MACHINES.map((name): [string, Machine] => [name, { runs: 0, timers: new Map() }]));
  /** In the order of the log. Those from `#appended` on are waiting. */
  readonly #commands: ModelEvents[] = [];
  #appended = 0;
  /** By position in the log: the `runs` that the command must find, or why a timer's command must not reach its function. */
  readonly #expected = new Map<string, number | 'early' | 'gone'>();

  constructor(group: string, streams: StreamsModel, now: () => number) {
    this.#where = group;
    this.#streams = streams;
    this.#now = now;
  }

  /** Runs a client's command or a timer's. `since` is the true time from which its durations count. */
  run(name: string, { steps, ending }: Script, moment: Moment, since: number): ScriptEffect {
    const { instance, index } = moment;
    const machine = this.#machines.get(name) as Machine;
    this.#expected.set(`${instance}.${index}`, machine.runs);
    if (ending === 'reject') return { code: 'command-rejected', result: null };
    const added: ModelEvent[] = [];
    for (const step of steps) {
      if (step.op === 'append') {
        const metadataJson = step.metadata === undefined ? null : JSON.stringify(step.metadata);
        added.push({ stream: step.stream, valueJson: JSON.stringify([machine.runs, step.text]), metadataJson });
        continue;
      }
      if (machine.timers.delete(step.name)) this.counts['cleared or replaced timers']++;
      if (step.op === 'clear') continue;
      // A date that has passed counts as no delay, even if the next proposer's clock is behind.
      const clock = step.isDate && step.ms > 0 ? 'wallMs' : 'timeMs';
      const notBefore = since + (step.isDate ? 0 : Math.max(0, step.ms));
      const due = { clock, atMs: moment[clock] + step.ms, notBefore, isDistant: step.ms === DISTANT_MS } as const;
      machine.timers.set(step.name, { script: step.later, ...due });
    }
    machine.runs++;
    const events = added.length === 0 ? undefined : { instance, index, events: added, appendedAt: Infinity };
    if (events !== undefined) this.#commands.push(events);
    if (ending === 'return') return { code: null, result: { runs: machine.runs }, events };
    this.counts['events of failed commands'] += added.length;
    return { code: 'machine-failed', result: null, events };
  }

  /** The log can have the command of a timer that an earlier command of the same instance has cleared or replaced. */
  fire(name: string, timerName: string, script: Script, moment: Moment): ScriptEffect {
    const { timers } = this.#machines.get(name) as Machine;
    const timer = timers.get(timerName);
    const isSet = timer !== undefined && isDeepStrictEqual(timer.script, script);
    if (!isSet || moment[timer.clock] < timer.atMs) {
      this.#expected.set(`${moment.instance}.${moment.index}`, isSet ? 'early' : 'gone');
      this.counts['skipped timers']++;
      return { code: 'precondition-failed', result: null };
    }
    // The group's time has whole milliseconds.
    demand(this.#now() + 1 >= timer.notBefore, 'never-early', () => {
      return `${this.#where}/${moment.instance} fires ${timerName} of ${name} ${timer.notBefore - this.#now()} ms before its time`;
    });
    timers.delete(timerName);
    this.counts[timer.clock === 'timeMs' ? 'fired durations' : 'fired dates']++;
    return this.run(name, script, moment, timer.notBefore);
  }

  /** A command of the engine has added these values to streams. They must be all events of the oldest commands that wait. */
  append(logged: readonly StreamValue[], moment: Moment): void {
    const given = logged.map(({ stream, bytes, metadataJson }) => ({ stream, valueJson: String(bytes), metadataJson }));
    while (given.length > 0) {
      const oldest = this.#commands[this.#appended++];
      const next = given.splice(0, oldest?.events.length ?? given.length);
      demand(oldest !== undefined && isDeepStrictEqual(next, oldest.events), 'events-once-in-order', () => {
        return `${this.#where}/${moment.instance} appends ${JSON.stringify(next)}, but next is ${JSON.stringify(oldest ?? null)}`;
      });
      oldest.appendedAt = moment.instance;
      for (const event of oldest.events) this.#streams.appendEvent(event, moment);
      this.counts.events += next.length;
    }
  }

  /** A node runs the script at this position, on a machine that has had `runs` before. */
  onRun(node: string, machine: string, runs: number, instance: InstanceId, index: number): void {
    const expected = this.#expected.get(`${instance}.${index}`);
    if (expected === runs) return;
    const what = `${node} ${this.#where} runs ${instance}.${index} of ${machine}`;
    if (expected === undefined) throw new Violation('executed-once', `${what}, which must not reach its machine`);
    if (expected === 'early') throw new Violation('never-early', `${what}, but that timer isn't due`);
    if (expected === 'gone')
      throw new Violation('timers-fire-once', `${what}, but that timer has fired or was cleared`);
    throw new Violation('timers-fire-once', `${what} after ${runs} commands and timers, not after ${expected}`);
  }

  /** Returns the instance with the last event in these streams of the commands up to `instance`: -1 if there is none, Infinity if it waits. */
  lastEventAt(instance: InstanceId, streamPrefix: string): InstanceId {
    const last = this.#commands.findLast((command) => {
      return command.instance <= instance && command.events.some(({ stream }) => stream.startsWith(streamPrefix));
    });
    return last?.appendedAt ?? -1;
  }

  /** Says which events wait or which timer has yet to fire, or returns null. */
  lackAmong(): string | null {
    const waiting = this.#commands[this.#appended];
    if (waiting !== undefined) return `${this.#where} lacks the events of ${waiting.instance}.${waiting.index}`;
    for (const [machine, { timers }] of this.#machines) {
      for (const [name, { clock, atMs, isDistant }] of timers)
        if (!isDistant) return `${this.#where} has not fired ${name} of ${machine}, which is due at ${clock} ${atMs}`;
    }
    return null;
  }
}
