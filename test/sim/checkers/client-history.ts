// Records the commands of clients and their answers, and compares them with the log. Every command contains a number of its own.
// Attempts with the same idempotency key have the same number.
import type { GroupId, InstanceId } from '../../../src/core/ids.js';
import type { ProposalState } from '../../../src/engine/views.js';
import type { Command } from '../../../src/state/format/command.js';
import { demand } from '../violation.js';
import type { KeyOrder } from './kv-model.js';

/** What became of a command in the log. Only `executed` changes state. */
export type Verdict = 'executed' | 'rejected' | 'refused' | 'duplicate' | 'replayed' | 'reused' | 'precondition';

/** Codes that are given only for a command that is in the log. */
const REFUSALS: ReadonlySet<string> = new Set([
  'command-rejected',
  'precondition-failed',
  'key-not-found',
  'machine-failed',
  'too-much-work',
  'cancelled',
]);

export interface Execution {
  readonly instance: InstanceId;
  readonly index: number;
  readonly verdict: Verdict;
  /** The error code that its client gets, or null. */
  readonly code: string | null;
  /** The result, as far as it can be predicted. */
  readonly result: unknown;
}

export interface CommandRecord {
  readonly number: number;
  readonly group: GroupId;
  /** Null for a command that is in the log as it was sent. */
  order: KeyOrder | null;
  /** When the first attempt was sent, in true time. */
  sentAt: number | null;
  /** Number of running attempts, and of ended ones that may have had an effect. */
  open: number;
  maybe: number;
  /** A client was told that no attempt will ever have an effect. */
  isRefused: boolean;
  /** Where it was executed or rejected last, or null. */
  execution: Execution | null;
  /** Where its attempts are in the log, and what became of each. */
  readonly attempts: Execution[];
  /** The highest instance that was acknowledged before the first attempt. */
  floor: InstanceId | null;
}

export class ClientHistory {
  readonly commands: CommandRecord[] = [];
  readonly #floors = new Map<GroupId, InstanceId>();
  readonly #submitted = new Map<string, Command>();

  onSubmitted(group: GroupId, command: Command): void {
    this.#submitted.set(`${group} ${command.id.origin} ${command.id.sequence}`, command);
  }

  /** Returns a command with its content and conditions, which the log doesn't have if its proposer has refused it. */
  asSubmitted(group: GroupId, command: Command): Command {
    const { bytes, ifMaster } = this.#submitted.get(`${group} ${command.id.origin} ${command.id.sequence}`) ?? command;
    return { ...command, bytes, ifMaster };
  }

  /** The highest instance that a client has seen. What begins now must see it, too. */
  floorOf(group: GroupId): InstanceId {
    return this.#floors.get(group) ?? -1;
  }

  onSeen(group: GroupId, instance: InstanceId): void {
    this.#floors.set(group, Math.max(this.floorOf(group), instance));
  }

  add(group: GroupId): CommandRecord {
    const number = this.commands.length;
    const entry = {
      number,
      group,
      order: null,
      sentAt: null,
      open: 0,
      maybe: 0,
      isRefused: false,
      execution: null,
      attempts: [],
      floor: null,
    };
    this.commands.push(entry);
    return entry;
  }

  /** A command with this number is chosen. */
  onChosen(number: number | null, group: GroupId, execution: Execution): void {
    const entry = number === null ? undefined : this.commands[number];
    demand(entry !== undefined && entry.group === group, 'validity', () => {
      return `${group}/${execution.instance}.${execution.index} contains command ${number}, which no client proposed there`;
    });
    if (execution.verdict === 'duplicate' || execution.verdict === 'replayed' || execution.verdict === 'reused') return;
    // Whether a user's machine refuses it is known only when a node has applied it.
    entry.attempts.push(execution);
    if (execution.verdict === 'refused') return;
    demand(!hasEffect(entry.execution), 'executed-once', () => {
      return `${group}: command ${number} is executed at ${at(execution)}, after ${entry.execution && at(entry.execution)}`;
    });
    entry.execution = execution;
    if (!hasEffect(execution)) return;
    demand(!entry.isRefused && (entry.open > 0 || entry.maybe > 0), 'honest-outcome', () => {
      return `${group}: command ${number} is executed at ${at(execution)}, after its clients were told that it never would be`;
    });
  }

  onAttempt(entry: CommandRecord, now: number): void {
    entry.sentAt ??= now;
    entry.open++;
    entry.floor ??= this.floorOf(entry.group);
  }

  onAcknowledged(entry: CommandRecord, instance: InstanceId, index: number, result: unknown): void {
    entry.open--;
    entry.maybe++;
    const execution = entry.execution;
    demand(execution !== null, 'acknowledged-is-kept', () => {
      return `${entry.group}: command ${entry.number} was acknowledged at ${instance}.${index}, and is not in the log`;
    });
    demand(
      execution.instance === instance && execution.index === index && execution.verdict === 'executed',
      'acknowledged-is-kept',
      () => {
        return `${entry.group}: command ${entry.number} was acknowledged at ${instance}.${index}, and is ${execution.verdict} at ${at(execution)}`;
      },
    );
    const { floor } = entry;
    demand(floor === null || instance > floor, 'linearizable', () => {
      return `${entry.group}: command ${entry.number} is at ${instance}, and ${floor} was acknowledged before it was proposed`;
    });
    this.onSeen(entry.group, instance);
    demand(JSON.stringify(result) === JSON.stringify(execution.result), 'same-state', () => {
      return `${entry.group}: command ${entry.number} returned ${JSON.stringify(result)}, not ${JSON.stringify(execution.result)}`;
    });
  }

  /** `instance`: where the answer says that the refused attempt is in the log; undefined when it does not say. */
  onRefused(
    entry: CommandRecord,
    outcome: 'none' | 'unknown' | 'committed',
    code: string,
    instance: InstanceId | undefined,
  ): void {
    entry.open--;
    // `none` speaks of all attempts with the same key.
    if (outcome === 'none') entry.isRefused = true;
    else entry.maybe++;
    const execution = entry.execution;
    if (outcome === 'committed') {
      demand(
        execution !== null,
        'honest-outcome',
        () => `command ${entry.number} is reported as committed, and is not chosen`,
      );
    }
    // A user's machine may refuse a command before it is proposed.
    const isEarly = code === 'command-rejected' && instance === undefined;
    if (code === 'result-not-kept' && outcome === 'committed') {
      demand(execution?.verdict === 'executed' && execution.instance === instance, 'acknowledged-is-kept', () => {
        return `command ${entry.number} is reported as applied in ${instance}; the log says ${execution === null ? 'nothing' : at(execution)}`;
      });
    } else if ((REFUSALS.has(code) && !isEarly) || instance !== undefined) {
      // Only the machine's own database knows whether it has rejected the command.
      const isOpen = code === 'result-not-kept' && outcome === 'unknown';
      const isTrue = entry.attempts.some((attempt) => {
        return attempt.instance === instance && (isOpen || attempt.code === code);
      });
      demand(isTrue, 'honest-outcome', () => {
        const logged = entry.attempts.map((attempt) => `${attempt.code} at ${at(attempt)}`).join(', ');
        return `command ${entry.number} was answered with ${code} at ${instance}; the log says: ${logged || 'nothing'}`;
      });
    }
    demand(outcome !== 'none' || !hasEffect(execution), 'honest-outcome', () => {
      return `command ${entry.number} was answered with ${code} and outcome none, and is executed at ${execution && at(execution)}`;
    });
  }

  /** The client has asked what became of the command, or has cancelled it, while it had no attempt in flight. */
  onOutcome(entry: CommandRecord, { state, instanceId, index }: ProposalState): void {
    const { execution } = entry;
    if (state === 'cancelled') {
      demand(
        !hasEffect(execution),
        'honest-outcome',
        () => `command ${entry.number} is cancelled, and executed at ${execution && at(execution)}`,
      );
      entry.isRefused = true;
    } else if (state === 'applied') {
      demand(execution?.instance === instanceId && execution.index === index, 'honest-outcome', () => {
        return `command ${entry.number} is reported at ${instanceId}.${index}; the log says ${execution === null ? 'nothing' : at(execution)}`;
      });
    }
  }

  /** The node died before it answered. The command may still be executed. */
  onLost(entry: CommandRecord): void {
    entry.open--;
    entry.maybe++;
  }
}

function hasEffect(execution: Execution | null): boolean {
  return execution?.verdict === 'executed';
}

function at(execution: Execution): string {
  return `${execution.instance}.${execution.index}`;
}
