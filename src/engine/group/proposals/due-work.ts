// Proposes the work that the state holds for later: the events of users' machines, their timers, the command that a low-level machine
// asks for with `due`, and the removal of expired locks and keys.
//
// None of this waits in a queue. The state is the queue, so each time this node builds a value, it takes what is due in the state after the
// last instance. If the value loses, the node dies, or a command doesn't fit, the work is still in the state, and the next value of any node
// gets it. That is why there are no retries here, and why nothing piles up while a disk stalls.
//
//   applied instance ──> plan(): when does this node propose? ──> deadline ──> ProposalDispatcher ──> take()
//     ──> the first commands of the value
//
// Safety doesn't depend on this class. Appending events removes them from the outbox (state/outbox.ts), and a timer's command only has an
// effect if that timer is still due when it's applied (node/defined-machine.ts). This class only decides three things:
//
// The node. Competing proposers slow each other down, so one node goes first, and the others only take over if nothing happens. For
// timers, that's the master. A caller waits for events, so they follow their command immediately, from the node that has proposed it.
//
// The amount. The work comes in lanes, one for the events and one for each machine. Each lane gets a share of the value (value-packer.ts),
// so a burst in one can't hold up the others, or the callers.
//
// The rate. Timers pause between two values, because one that sets itself again without a delay must not flood the log.
import { type Millis, NEVER } from '../../../core/ids.js';
import { votersOf } from '../../../core/membership.js';
import type { Value } from '../../../core/value.js';
import { type Command, isInternal } from '../../../state/format/command.js';
import { APPEND_EVENTS, bytesOf, type CommandEvents } from '../../../state/outbox.js';
import type { CommandOutcome } from '../../../state/outcome.js';
import {
  checkedDraft,
  type MachineState,
  type Moment,
  notPromise,
  type Timer,
  type Timers,
} from '../../../state/state-machine.js';
import { STREAM } from '../../../state/stream-values.js';
import { STAND_IN_MS, VALUE_BYTES_MAX } from '../../limits.js';
import type { GroupComponents } from '../group-components.js';
import type { ProposalIds } from './proposal-ids.js';
import type { Lane } from './value-packer.js';

/** What this component uses. */
interface Uses
  extends Pick<
    GroupComponents,
    | 'admission'
    | 'clock'
    | 'lease'
    | 'loop'
    | 'origin'
    | 'replicated'
    | 'reports'
    | 'self'
    | 'settings'
    | 'time'
    | 'trace'
    | 'tracker'
  > {
  readonly ids: ProposalIds;
  readonly isMaster: () => boolean;
}

/** Work that can't be proposed, for example because the disk is full, is retried after this time. */
const RETRY_MS = 250;
/** The pause between two values with timers. */
const TIMER_PAUSE_MS = 20;
/** Longest pause of a machine whose due commands fail. The pause is TIMER_PAUSE_MS at first, and doubles with each failure. */
const FAILED_MS_MAX = 30_000;
/** The maximum number of commands in a lane. */
const LANE_COMMANDS_MAX = 1000;
/**
 * Timers are skipped if an earlier one of their batch has cleared them or filled the outbox, which wastes the log. So a burst begins with
 * this many timers, and each batch can be twice as large as the number that fired in the last one, as in TCP's slow start.
 */
const FIRST_TIMERS = 8;
/** After a longer pause, the next timers are a new burst. */
const BURST_MS = 1000;

export class DueWork {
  readonly #group: Uses;
  /** The machines that can have timers or due commands. All built-in features, such as keys and locks, count as one machine. */
  readonly #machines: readonly MachineState[];
  /** When this node proposes timers, and when it proposes events even without other commands. */
  #timersAt = NEVER;
  #eventsAt = NEVER;
  #pausedUntil: Millis = 0;
  /** When the last entry was applied, and whether this process has proposed it. */
  #appliedAt: Millis = 0;
  #isLastProposer = false;
  /** The oldest row of the outbox, and when this node first saw it at the front. */
  #oldest: { readonly row: CommandEvents | undefined; readonly since: Millis } = { row: undefined, since: 0 };
  /** Backoff for each machine whose last due command failed or was postponed, so that it doesn't delay the other machines. */
  readonly #pauses = new Map<object, { readonly ms: Millis; readonly until: Millis }>();
  /** How many timers of each machine fired in the last instance that had any, and when that was applied. */
  readonly #fired = new Map<object, { readonly count: number; readonly at: Millis }>();
  /** Machines whose `due` or `dueAtMs` has thrown, so that this is only logged once. */
  readonly #failed = new Set<MachineState>();

  constructor(group: Uses) {
    this.#group = group;
    this.#machines = group.replicated.machines.filter(({ due, definedTimers }) => (due ?? definedTimers) !== undefined);
  }

  /** Returns whether this node should propose a value even if no proposal waits. */
  isDue(now: Millis): boolean {
    return now >= this.#timersAt || now >= this.#eventsAt;
  }

  /**
   * Returns whether a timer or an expiry that counts the group's time is due before `at`, by this node's clock. See IdleLease.
   */
  needsTimeBefore(at: Millis): boolean {
    return this.#machines.some((machine) => this.#nextDueByGroupTime(machine) < at);
  }

  /**
   * Sets the deadline. Must be called when the state, the master or the connections change, or the wall clock might have been
   * set.
   */
  plan(): void {
    const { loop, replicated } = this.#group;
    let at = NEVER;
    for (const machine of this.#machines) at = Math.min(at, this.#afterPause(machine, this.#nextDue(machine)));
    this.#timersAt = at === NEVER ? NEVER : this.#timersProposedAt(Math.max(this.#pausedUntil, at));
    const hasEvents = replicated.features.outbox.size > 0 && this.#group.time.isRunning;
    this.#eventsAt = hasEvents ? this.#afterPause(replicated.features, this.#eventsProposedAt()) : NEVER;
    loop.deadlines.set('machines', Math.min(this.#timersAt, this.#eventsAt));
  }

  /**
   * Called at the deadline, after which the event loop asks for a value. Sets a deadline for a retry, in case none can be
   * proposed.
   */
  tick(now: Millis): void {
    this.plan();
    // Timers and events are retried separately, so that events that wait for disk space don't delay the next timer.
    const next = (at: Millis): Millis => (at > now ? at : now + RETRY_MS);
    this.#group.loop.deadlines.set('machines', Math.min(next(this.#timersAt), next(this.#eventsAt)));
  }

  /** Returns the work for the next value, which has the group's time `timeMs`. The last instance must be applied. */
  take(timeMs: Millis): readonly Lane[] {
    const { clock, replicated } = this.#group;
    const now = clock.now();
    // Events go into any value that this node proposes anyway, even if it's another node's turn, because that adds no competing proposer.
    const hasEvents = replicated.features.outbox.size > 0 && this.#afterPause(replicated.features, now) <= now;
    if (!hasEvents && now < this.#timersAt) return NO_LANES;
    const lanes = hasEvents ? [this.#events()] : [];
    if (now >= this.#timersAt) {
      const moment = { timeMs, wallMs: Math.floor(clock.wallMs()) };
      lanes.push(...this.#machines.map((machine) => this.#laneOf(machine, moment, now)));
      this.#pausedUntil = now + TIMER_PAUSE_MS;
      this.tick(now);
    }
    return lanes.filter((lane) => lane !== null);
  }

  /** Called after each applied entry. */
  applied({ id }: Value, commands: readonly Command[], outcomes: readonly CommandOutcome[], now: Millis): void {
    const { origin, replicated } = this.#group;
    this.#appliedAt = now;
    this.#isLastProposer = id.startsWith(`${origin}/`);
    let fired: Map<object, number> | undefined;
    for (let index = 0; index < commands.length; index++) {
      const command = commands[index] as Command;
      const machine = isInternal(command) ? replicated.machine(command.machine) : undefined;
      const outcome = outcomes[index] as CommandOutcome;
      if (machine?.definedTimers !== undefined) {
        fired ??= new Map();
        fired.set(machine, (fired.get(machine) ?? 0) + Number(!wasSkipped(outcome)));
      } else if (machine?.due !== undefined) this.#countFailure(machine, !outcome.applied, now);
    }
    for (const [machine, count] of fired ?? []) this.#fired.set(machine, { count, at: now });
    this.plan();
  }

  /** Every node counts the failures. Otherwise another node would propose the command while the master pauses. */
  #countFailure(machine: object, hasFailed: boolean, now: Millis): void {
    if (!hasFailed) return void this.#pauses.delete(machine);
    const ms = Math.min(2 * (this.#pauses.get(machine)?.ms ?? TIMER_PAUSE_MS / 2), FAILED_MS_MAX);
    this.#pauses.set(machine, { ms, until: now + ms });
  }

  // ------------------------------------------------------------------------------------ when, by the clock of this node

  /** Returns when the machine's next work is due. That's NEVER without a quorum, because nothing could be committed. */
  #nextDue(machine: MachineState): Millis {
    const { clock, replicated, time } = this.#group;
    const { name, definedTimers: timers } = machine;
    if (timers?.size === 0 || !time.isRunning) return NEVER;
    if (timers !== undefined && replicated.features.outbox.isFullFor(name, true)) return NEVER;
    const byTime = this.#nextDueByGroupTime(machine);
    const wallMs = timers?.nextAt('wallMs') ?? null;
    // Only the master fires timers that aim at a date, unless it's gone. If another node sees that one is overdue, it can't tell
    // whether the master is late or its own wall clock is ahead.
    if (wallMs === null || (this.#isMasterLive && !this.#group.isMaster())) return byTime;
    return Math.min(byTime, clock.now() + wallMs - Math.floor(clock.wallMs()));
  }

  #nextDueByGroupTime(machine: MachineState): Millis {
    const timeMs =
      machine.definedTimers === undefined ? this.#dueAtMs(machine) : machine.definedTimers.nextAt('timeMs');
    return timeMs === null ? NEVER : (this.#group.time.whenMs(timeMs) ?? NEVER);
  }

  #afterPause(machine: object, at: Millis): Millis {
    return Math.max(at, this.#pauses.get(machine)?.until ?? at);
  }

  /** Returns when this node proposes timers that are due at `at`: on time if it's the master, and otherwise after a delay. */
  #timersProposedAt(at: Millis): Millis {
    const { clock, isMaster, lease, tracker } = this.#group;
    const isMasterLive = this.#isMasterLive;
    // A node that has taken over from a master that is gone continues without waiting again.
    if (isMaster() || (this.#isLastProposer && !isMasterLive)) return at;
    const master = lease.state?.node ?? null;
    // While the master is connected, each applied entry is a sign that it works, and restarts the delay. Once it's disconnected,
    // entries come from other nodes, so they must not postpone the takeover any further.
    const lostAt = master === null || isMasterLive ? NEVER : clock.now() - tracker.awayMs(master, clock.now(), true);
    return Math.max(at, Math.min(this.#appliedAt, lostAt)) + this.#takeoverDelayMs;
  }

  /**
   * Returns when this node proposes the oldest events. Unlike for timers, new entries don't restart the delay, because a master
   * with a full disk keeps committing timers while it appends no events.
   */
  #eventsProposedAt(): Millis {
    const { clock, isMaster, replicated } = this.#group;
    const row = replicated.features.outbox.oldest;
    if (row !== this.#oldest.row) this.#oldest = { row, since: clock.now() };
    const { since } = this.#oldest;
    if (this.#isLastProposer) return since;
    return since + (isMaster() ? RETRY_MS : this.#takeoverDelayMs);
  }

  /** How long this node waits before it takes over. Each voter waits longer than the previous one. */
  get #takeoverDelayMs(): Millis {
    const { self, tracker } = this.#group;
    const rank = votersOf(tracker.current).findIndex(({ id }) => id === self);
    return rank < 0 ? NEVER : STAND_IN_MS * (rank + 1);
  }

  get #isMasterLive(): boolean {
    const master = this.#group.lease.state?.node ?? null;
    return master !== null && this.#group.tracker.isLive(master);
  }

  // ------------------------------------------------------------------------------------ the lanes of a value

  /** Returns the lane that appends events, or null on a full disk, whose reserve is kept for the commands that free space. */
  #events(): Lane | null {
    const { admission, ids, replicated } = this.#group;
    const { oldest, size } = replicated.features.outbox;
    const hasRoom = admission.admitsGrowth(VALUE_BYTES_MAX);
    if (!hasRoom && !admission.admitsGrowth(bytesOf(oldest?.events ?? []))) return null;
    return {
      length: hasRoom ? Math.min(size, LANE_COMMANDS_MAX) : 1,
      commandAt: () => ids.engineCommand(STREAM, APPEND_EVENTS),
    };
  }

  /** Returns null if the machine has nothing that is due and can be proposed. */
  #laneOf(machine: MachineState, moment: Moment, now: Millis): Lane | null {
    const { admission } = this.#group;
    if (this.#afterPause(machine, now) > now) return null;
    const lane =
      machine.definedTimers === undefined
        ? this.#dueCommand(machine, moment, now)
        : this.#timers(machine, machine.definedTimers, moment, now);
    if (lane === null) return null;
    if (!admission.admitsEngineCommand(lane.commandAt(0))) return this.#postpone(machine, now);
    // Timers continue on a full disk, but only one per value, because the disk's reserve is limited to small values.
    return admission.admitsGrowth(VALUE_BYTES_MAX) ? lane : { ...lane, length: 1 };
  }

  /** Returns the lane of a machine's due timers. Each is logged as the command that was set, so readers see it like any other. */
  #timers(machine: MachineState, timers: Timers, moment: Moment, now: Millis): Lane | null {
    const { ids, replicated } = this.#group;
    if (replicated.features.outbox.isFullFor(machine.name, true)) return null;
    const last = this.#fired.get(machine);
    const grown = last !== undefined && now - last.at < BURST_MS ? 2 * last.count : 0;
    const due = timers.due(moment, Math.min(Math.max(FIRST_TIMERS, grown), LANE_COMMANDS_MAX));
    const commandAt = (index: number): Command => {
      const { name, json } = due[index] as Timer;
      return ids.engineCommand(machine.name, { encoding: 'json', bytes: Buffer.from(json) }, name);
    };
    return due.length === 0 ? null : { length: due.length, commandAt };
  }

  #dueCommand(machine: MachineState, { timeMs }: Moment, now: Millis): Lane | null {
    const { ids, replicated, reports, settings } = this.#group;
    if ((this.#dueAtMs(machine) ?? NEVER) > timeMs) return null;
    const used = replicated.usedVersion(machine.name);
    const version = used === null ? 1 : reports.nextVersion(machine.name, used, 1);
    // The machine is new, and other nodes don't have it yet.
    if (version === 0) return this.#postpone(machine, now);
    const lane = this.#callMachine(machine, () => {
      const draft = notPromise(machine.due?.(timeMs, { version }));
      // The built-in features share one machine with several names, and its draft says which one is meant.
      const name = replicated.machine(draft?.machine ?? '') === machine ? (draft?.machine as string) : machine.name;
      const command = ids.engineCommand(name, checkedDraft('due', draft, settings.valueBytesMax));
      return { length: 1, commandAt: () => command };
    });
    return lane ?? this.#postpone(machine, now);
  }

  #postpone(machine: MachineState, now: Millis): null {
    this.#pauses.set(machine, { ms: TIMER_PAUSE_MS, until: now + RETRY_MS });
    return null;
  }

  #dueAtMs(machine: MachineState): Millis | null {
    return this.#callMachine(machine, () => {
      const { dueAtMs = null } = machine;
      return Number.isFinite(dueAtMs) ? dueAtMs : null;
    });
  }

  /** Returns null when the machine throws. */
  #callMachine<T>(machine: MachineState, call: () => T): T | null {
    try {
      return call();
    } catch (error) {
      if (!this.#failed.has(machine)) {
        const fields = { machine: machine.name, reason: String(error) };
        this.#group.trace({ name: 'timer-failed', level: 'error', fields });
      }
      this.#failed.add(machine);
      return null;
    }
  }
}

const NO_LANES: readonly Lane[] = [];

/** Returns whether a timer's command did not reach its function: see DefinedMachine.apply. */
function wasSkipped(outcome: CommandOutcome): boolean {
  return !outcome.applied && (outcome.code === 'precondition-failed' || outcome.code === 'overloaded');
}
