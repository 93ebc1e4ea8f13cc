// Follows the migrations of typed machines through the log. Each machine has at most one at a time, takes no
// command during it, and only takes rows from the one that is running.
import type { GroupId, InstanceId, NodeId } from '../../../src/core/ids.js';
import type { RewriteCommand } from '../../../src/features/machines/rewrites.js';
import type { Command } from '../../../src/state/format/command.js';
import { type ExecutionResult, recordedOutcomeOf } from '../../../src/state/format/execution-result.js';
import { demand } from '../violation.js';

interface Running {
  readonly id: InstanceId;
  readonly version: number;
  readonly runner: NodeId;
}

type OnEnd = (machine: string, version: number, instance: InstanceId) => void;

export class RewritesModel {
  readonly counts = { 'parts of rewrites': 0, 'stale parts': 0, 'failed rewrites': 0, 'abandoned rewrites': 0 };
  hasAnnouncements = false;
  /** Called after each command that leaves a rewrite running. */
  onProgress: (runner: NodeId) => void = () => {};
  readonly #group: GroupId;
  readonly #onEnd: OnEnd;
  readonly #running = new Map<string, Running>();

  constructor(group: GroupId, onEnd: OnEnd) {
    this.#group = group;
    this.#onEnd = onEnd;
  }

  /** Takes a command of `$machines` with the bytes that its node has submitted. */
  apply({ bytes, executionResult }: Command, instance: InstanceId): void {
    const result = executionResult as ExecutionResult;
    const command: RewriteCommand | { readonly op: 'announce' | 'due' } = JSON.parse(
      Buffer.from(bytes).toString() || '{}',
    );
    if (recordedOutcomeOf(result)?.applied !== true) {
      if (command.op === 'write') this.counts['stale parts']++;
    } else if (command.op === 'announce') this.hasAnnouncements = true;
    else if (command.op === 'begin' || command.op === 'write' || command.op === 'fail') this.#step(command, instance);
    else this.#expire(result);
  }

  #step(command: RewriteCommand, instance: InstanceId): void {
    const { machine, op } = command;
    const running = this.#running.get(machine);
    demand(running?.id === (op === 'begin' ? undefined : command.id), 'rewrites-are-whole', () => {
      return `${this.#group}/${instance} accepts "${op}" for ${machine}, whose rewrite is ${running?.id ?? 'over'}`;
    });
    if (op === 'begin')
      this.#running.set(machine, { id: instance, version: command.version, runner: command.runner.node });
    else if (op === 'fail') {
      this.counts['failed rewrites']++;
      this.#running.delete(machine);
    } else {
      this.counts['parts of rewrites']++;
      if (command.end !== undefined && this.#running.delete(machine))
        this.#onEnd(machine, (running as Running).version, instance);
    }
    const runner = this.#running.get(machine)?.runner;
    if (runner !== undefined) this.onProgress(runner);
  }

  /** Only the changed heads say which rewrites the engine has given up on. Dropped tables can come between two heads. */
  #expire([changes]: ExecutionResult): void {
    const heads: readonly unknown[] = changes.filter(([kind]) => kind === 'machine').flat();
    for (const machine of this.#running.keys()) {
      if (!heads.includes(machine)) continue;
      this.counts['abandoned rewrites']++;
      this.#running.delete(machine);
    }
  }

  mustNotRun(machine: string, where: string): void {
    const id = this.#running.get(machine)?.id;
    demand(id === undefined, 'rewrites-are-whole', () => `${where} runs during the rewrite that began in ${id}`);
  }

  isRunning(machine: string): boolean {
    return this.#running.has(machine);
  }
}
