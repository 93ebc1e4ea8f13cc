import { type Millis, NEVER } from '../../../core/ids.js';
import { votersOf } from '../../../core/membership.js';
import { type Command, isInternal } from '../../../state/format/command.js';
import type { CommandOutcome } from '../../../state/outcome.js';
import { checkedDraft, type Draft, type MachineState, notPromise } from '../../../state/state-machine.js';
import { STAND_IN_MS } from '../../limits.js';
import type { GroupComponents } from '../group-components.js';
import type { Master } from '../master.js';

/** What this component uses. */
type Uses = Pick<
  GroupComponents,
  'clock' | 'lease' | 'loop' | 'propose' | 'replicated' | 'reports' | 'self' | 'settings' | 'time' | 'trace' | 'tracker'
>;

/** A command that is not applied after this time is proposed again. */
const RETRY_MS = 250;
/**
 * Pause after an applied command: much work comes in many commands, and a machine that always asks must not flood the
 * log.
 */
const NEXT_MS = 20;
/** Longest pause of a machine whose commands fail. The pause is NEXT_MS at first, and doubles with each failure. */
const FAILED_MS_MAX = 30_000;

/**
 * Proposes commands that a state machine needs at a certain time, such as the removal of expired keys. The master
 * repeats the proposal until the machine no longer asks for it, because the command only has an effect if it is still
 * due when it is applied. Without a master, another node does this.
 */
export class MachineTimers {
  readonly #group: Uses;
  readonly #master: Master;
  readonly #machines: readonly MachineState[];
  #pausedUntil: Millis = 0;
  #proposedAt: Millis = 0;
  /** When the last entry was applied. */
  #appliedAt: Millis = 0;
  /** Machines whose last due command failed. Each waits alone, so that the others keep their times. */
  readonly #pauses = new Map<object, { readonly ms: Millis; readonly until: Millis }>();
  /** The newest command of each machine. It replaces those that still wait, or a stalled disk would pile them up. */
  readonly #newest = new Map<MachineState, Draft>();
  /** Machines whose failure was traced. They get no timer, but still apply commands. */
  readonly #failed = new Set<MachineState>();

  constructor(group: Uses, master: Master) {
    this.#group = group;
    this.#master = master;
    this.#machines = group.replicated.machines.filter((machine) => machine.due !== undefined);
  }

  /** Sets the deadline. Must be called when the state, the master or the connections have changed. */
  plan(): void {
    let at = NEVER;
    for (const machine of this.#machines) at = Math.min(at, this.#dueWhenMs(machine));
    if (at !== NEVER) at = this.#ownTime(Math.max(this.#pausedUntil, at));
    this.#group.loop.deadlines.set('machines', at);
  }

  /** Returns when this node proposes what is due at this time. */
  #ownTime(at: Millis): Millis {
    if (this.#master.isSelf) return at;
    const rank = votersOf(this.#group.tracker.current).findIndex(({ id }) => id === this.#group.self);
    return rank < 0 ? NEVER : Math.max(at, this.#masterSeenAt) + STAND_IN_MS * (rank + 1);
  }

  /** If the master is gone, other nodes still add entries. */
  get #masterSeenAt(): Millis {
    const { tracker, lease, clock } = this.#group;
    const master = lease.state?.node ?? null;
    if (master === null || tracker.isLive(master)) return this.#appliedAt;
    return Math.min(this.#appliedAt, clock.now() - tracker.awayMs(master, clock.now(), true));
  }

  /** Proposes what is due. */
  propose(now: Millis): void {
    this.plan();
    const { loop, tracker } = this.#group;
    if (now < loop.deadlines.at('machines')) return;
    this.#proposedAt = now;
    this.#pausedUntil = now + RETRY_MS;
    // Commands that cannot be proposed now would pile up.
    const canPropose = this.#master.isSelf || (loop.replica?.canPropose === true && tracker.hasQuorum());
    for (const machine of canPropose ? this.#machines : []) {
      if (now < (this.#pauses.get(machine)?.until ?? now)) continue;
      const isDue = () => (this.#dueAtMs(machine) ?? NEVER) <= this.#group.time.timeMs;
      const draft = isDue() ? this.#draftOf(machine) : null;
      if (draft === null) continue;
      this.#newest.set(machine, draft);
      this.#group.propose(draft.machine, draft, () => this.#newest.get(machine) === draft && isDue());
    }
    this.plan();
  }

  applied(commands: readonly Command[], outcomes: readonly CommandOutcome[], now: Millis): void {
    this.#appliedAt = now;
    // Every node counts the failures. Otherwise another node would propose the command while the master pauses.
    for (let index = 0; index < commands.length; index++) {
      const command = commands[index] as Command;
      if (!isInternal(command)) continue;
      const machine = this.#group.replicated.machine(command.machine);
      if (machine?.due === undefined) continue;
      // A defined machine needs one command for each timer, so its pause includes the time of the commit.
      this.#pausedUntil = Math.min(this.#pausedUntil, (machine.runsDefinition ? this.#proposedAt : now) + NEXT_MS);
      if (outcomes[index]?.applied === true || machine.runsDefinition) {
        this.#pauses.delete(machine);
        continue;
      }
      const ms = Math.min(2 * (this.#pauses.get(machine)?.ms ?? NEXT_MS / 2), FAILED_MS_MAX);
      this.#pauses.set(machine, { ms, until: now + ms });
    }
    this.plan();
  }

  /** Returns when the machine is due by the clock of this node. */
  #dueWhenMs(machine: MachineState): Millis {
    const dueAtMs = this.#dueAtMs(machine);
    const whenMs = dueAtMs === null ? null : this.#group.time.whenMs(dueAtMs);
    return whenMs === null ? NEVER : Math.max(whenMs, this.#pauses.get(machine)?.until ?? whenMs);
  }

  #dueAtMs(machine: MachineState): Millis | null {
    return this.#ask(machine, () => {
      const { dueAtMs = null } = machine;
      return Number.isFinite(dueAtMs) ? dueAtMs : null;
    });
  }

  #draftOf(machine: MachineState): (Draft & { readonly machine: string }) | null {
    const { settings, replicated, reports } = this.#group;
    const used = replicated.usedVersion(machine.name);
    const version = used === null ? 1 : reports.nextVersion(machine.name, used, 1);
    if (version === 0) {
      // The machine is new, and other nodes don't have it yet.
      this.#pauses.set(machine, { ms: NEXT_MS, until: this.#group.clock.now() + RETRY_MS });
      return null;
    }
    return this.#ask(machine, () => {
      const draft = notPromise(machine.due?.(this.#group.time.timeMs, { version }));
      const { machine: name = machine.name } = draft ?? {};
      const isOwn = replicated.machine(name) === machine;
      const bytesMax = machine.runsDefinition ? Number.POSITIVE_INFINITY : settings.valueBytesMax;
      return { ...checkedDraft('due', draft, bytesMax), machine: isOwn ? name : machine.name };
    });
  }

  /** Returns null when the machine throws. */
  #ask<T>(machine: MachineState, call: () => T): T | null {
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
