// Begins and runs the rewrites of machines from `defineMachine`, which call `migrate` at the switch to a new version.
// features/machines/rewrites.ts has their steps in the log.
//
// A switch begins with the first command or timer for which the new version is due. The node that begins it names the process that
// computes the new state, and that process sends the rows as ordinary proposals. The machine's commands stay in their queues until the
// last of those (proposals/app-routes.ts).
import { messageOf } from '../../base/message-of.js';
import type { InstanceId, Millis } from '../../core/ids.js';
import { InvariantBroken } from '../../core/invariant.js';
import type { AppMachines, Rewrite } from '../../state/app-machines.js';
import { type Draft, WrongReturn } from '../../state/state-machine.js';
import { nullIfRefused, PaxmeshError } from '../errors.js';
import { VALUE_BYTES_MAX } from '../limits.js';
import { sleep } from '../sleep.js';
import type { GroupComponents } from './group-components.js';
import type { GroupHealth } from './guards/group-health.js';
import type { MachineFailed } from './machine-failure.js';
import type { AppCode } from './peers/app-code.js';

/** What this component uses. */
interface Uses
  extends Pick<
    GroupComponents,
    | 'admission'
    | 'budget'
    | 'capabilities'
    | 'clock'
    | 'fatal'
    | 'loop'
    | 'memory'
    | 'replicated'
    | 'reports'
    | 'time'
    | 'trace'
  > {
  readonly code: AppCode;
  readonly health: GroupHealth;
  readonly machineFailed: MachineFailed;
  readonly submit: (draft: Draft) => Promise<unknown>;
}

/** The runner shows that it's alive at this interval. */
const REPORT_MS: Millis = 1000;
const RETRY_MS: Millis = 100;
const STEP_MICROS = 2;

/** Thrown if the rewrite has been given up on, or this node can't continue. */
class Ended extends Error {}

export class AppRewrites {
  readonly #group: Uses;
  /** The machines for which this node is proposing a beginning. */
  readonly #beginning = new Set<string>();
  /** For each machine, the last rewrite that this process has started to run. */
  readonly #started = new Map<string, InstanceId>();

  constructor(group: Uses) {
    this.#group = group;
  }

  /** Whether `holds` can be true for any machine. */
  get mayHold(): boolean {
    const { apps } = this.#group.replicated.features;
    for (const [machine, { rewrite, version }] of apps?.heads ?? [])
      if (rewrite !== null || (version > 0 && version < (apps?.code.get(machine)?.version ?? 0))) return true;
    return false;
  }

  /** Returns whether a command that needs this version must wait for a rewrite, and begins that if it's due. */
  holds(machine: string, needed = 1): boolean {
    const { replicated, reports } = this.#group;
    const { apps } = replicated.features;
    const head = apps?.heads.get(machine);
    if (head === undefined) return false;
    if (head.rewrite !== null) return true;
    const { version: used } = head;
    if (used === 0 || (apps?.code.get(machine)?.version ?? 0) <= used) return false;
    const version = reports.nextVersion(machine, used, needed);
    return version > used && this.#begin(machine, used, version);
  }

  /** Starts the rewrites that name this process. Called when the state may have changed. */
  consider(): void {
    const { code, health, replicated } = this.#group;
    const { apps } = replicated.features;
    if (apps === undefined || apps.code.size === 0 || !health.isRunning) return;
    for (const [machine, { rewrite }] of apps.heads) {
      if (
        rewrite?.node !== code.self.node ||
        rewrite.epoch !== code.self.epoch ||
        this.#started.get(machine) === rewrite.id
      )
        continue;
      this.#started.set(machine, rewrite.id);
      this.#run(machine, rewrite, apps).catch(this.#group.fatal);
    }
  }

  /** Returns false if it can't begin now, so that the machine must continue as it is. */
  #begin(machine: string, from: number, version: number): boolean {
    if (this.#beginning.has(machine)) return true;
    const { admission, clock, code, fatal, loop, replicated, submit } = this.#group;
    const apps = replicated.features.apps as AppMachines;
    const runner = this.#isPaused(machine, version) ? null : code.rewriter(machine, from, version);
    if (runner === null || !admission.admitsGrowth(VALUE_BYTES_MAX)) return false;
    this.#beginning.add(machine);
    this.#propose(() => submit(apps.beginning(machine, version, runner)))
      .then(async (isApplied) => {
        if (!isApplied) await sleep(clock, RETRY_MS);
        this.#beginning.delete(machine);
        loop.wake();
      })
      .catch(fatal);
    return true;
  }

  /** The caller can be iterating over the queue, so the command is only added after it has returned. */
  async #propose(submit: () => Promise<unknown>): Promise<boolean> {
    return (await Promise.resolve().then(submit).catch(nullIfRefused)) !== null;
  }

  /** After an error, a restart of the runner ends the pause, because it may have brought the fix. After a crash, it proves nothing. */
  #isPaused(machine: string, version: number): boolean {
    const { code, replicated, time } = this.#group;
    const failure = replicated.features.apps?.heads.get(machine)?.failure;
    if (failure?.version !== version || time.timeMs >= failure.retryAtMs) return false;
    return failure.isCrash || code.epochOf(failure.node) === failure.epoch;
  }

  async #run(machine: string, rewrite: Rewrite, apps: AppMachines): Promise<void> {
    const { budget, capabilities, clock, machineFailed, memory, submit, trace } = this.#group;
    let reportedAt = clock.now();
    const send = async (draft: Draft): Promise<void> => {
      await this.#send(draft, () => this.#mustContinue(machine, rewrite, apps));
      reportedAt = clock.now();
    };
    const pause = async (waiting: Promise<unknown>): Promise<void> => {
      await waiting;
      this.#mustContinue(machine, rewrite, apps);
      if (clock.now() - reportedAt > REPORT_MS) await send(apps.report(machine, rewrite));
    };
    try {
      await pause(sleep(clock, 0));
      const limits = { commandBytes: capabilities.valueBytesMax, memoryBytes: memory.freeBytes };
      for (const draft of apps.code.get(machine)?.rewrite(rewrite, limits) ?? []) {
        if (draft !== null) await send(draft);
        else if (budget.isOver) await pause(budget.next());
        budget.spend(STEP_MICROS);
      }
      trace({ name: 'machine-migrated', level: 'info', fields: { machine, version: rewrite.version } });
    } catch (error) {
      if (error instanceof InvariantBroken) throw error;
      if (error instanceof Ended) return;
      machineFailed({ machine, member: 'migrate' }, error);
      const reason =
        error instanceof WrongReturn || error instanceof PaxmeshError
          ? messageOf(error)
          : `migrate has thrown ${String(error)}`;
      await this.#propose(() => submit(apps.report(machine, rewrite, reason)));
    }
  }

  /** Setting the same rows again changes nothing, so a command without an answer is simply repeated. */
  async #send(draft: Draft, mustContinue: () => void): Promise<void> {
    for (;;) {
      mustContinue();
      try {
        return void (await this.#group.submit(draft));
      } catch (error) {
        const isFinal = !(error instanceof PaxmeshError) || error.code === 'store-unavailable' || !error.retryable;
        if (isFinal) mustContinue();
        if (isFinal) throw error;
        await sleep(this.#group.clock, RETRY_MS);
      }
    }
  }

  /** The steps read the tables from before the rewrite, so they also end if a checkpoint has replaced those. */
  #mustContinue(machine: string, { id }: Rewrite, apps: AppMachines): void {
    const { health, replicated } = this.#group;
    const isCurrent = replicated.features.apps === apps && apps.heads.get(machine)?.rewrite?.id === id;
    if (!isCurrent || health.refusal() !== null) throw new Ended();
  }
}
