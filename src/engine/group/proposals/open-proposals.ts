// The set of unanswered proposals of callers and peers, whether they're waiting or in an attempt. It enforces the limits on their
// number and size, so every change to a proposal's commands must go through this class.
import type { Command } from '../../../state/format/command.js';
import { PaxmeshError } from '../../errors.js';
import { PENDING_MAX } from '../../limits.js';
import type { MemoryBudget } from '../../loop/memory-budget.js';
import { FULL_COMMANDS, type Proposal } from './proposal.js';

export class OpenProposals {
  readonly #memory: Pick<MemoryBudget, 'waitingBytes' | 'waitingBytesMax'>;
  readonly #all = new Set<Proposal>();
  /** The proposals of this node's callers, by the sequence number of their first command. */
  readonly #bySequence = new Map<number, Proposal>();
  #bytes = 0;
  #calls = 0;
  #locals = 0;
  #forwarded = 0;

  constructor(memory: Pick<MemoryBudget, 'waitingBytes' | 'waitingBytesMax'>) {
    this.#memory = memory;
  }

  get size(): number {
    return this.#all.size;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** How many calls are waiting. A forward counts as one. */
  get calls(): number {
    return this.#calls;
  }

  /** How many of the proposals came from other nodes. */
  get forwarded(): number {
    return this.#forwarded;
  }

  /** Whether any proposal must not be forwarded. */
  get hasLocal(): boolean {
    return this.#locals > 0;
  }

  [Symbol.iterator](): Iterator<Proposal> {
    return this.#all.values();
  }

  /** Returns the proposal of a local caller that contains this sequence number. It has at most FULL_COMMANDS consecutive ones. */
  find(sequence: number): Proposal | undefined {
    let first = sequence;
    while (first > Math.max(0, sequence - FULL_COMMANDS) && !this.#bySequence.has(first)) first--;
    const proposal = this.#bySequence.get(first);
    return proposal !== undefined && sequence < first + proposal.commands.length ? proposal : undefined;
  }

  /** Throws overloaded. */
  add(proposal: Proposal): void {
    this.#checkLimits(proposal.bytes);
    this.#insert(proposal);
  }

  /** Adds the command of one more call to a shared proposal. Throws overloaded. */
  extend(proposal: Proposal, command: Command): void {
    this.#checkLimits(command.bytes.length);
    this.#count(proposal, -1);
    proposal.commands.push(command);
    proposal.bytes += command.bytes.length;
    this.#count(proposal, 1);
  }

  /** See Proposal.split. */
  split(proposal: Proposal, count: number): Proposal {
    this.#count(proposal, -1);
    const rest = proposal.split(count);
    this.#count(proposal, 1);
    this.#insert(rest);
    return rest;
  }

  /** Returns false if the proposal is settled already, or belongs to the engine. */
  delete(proposal: Proposal): boolean {
    if (!this.#all.delete(proposal)) return false;
    this.#count(proposal, -1);
    if (proposal.source.type === 'caller') this.#bySequence.delete(proposal.sequence);
    return true;
  }

  #insert(proposal: Proposal): void {
    this.#all.add(proposal);
    this.#count(proposal, 1);
    if (proposal.source.type === 'caller') this.#bySequence.set(proposal.sequence, proposal);
  }

  #count({ bytes, calls, isLocal, source }: Proposal, sign: 1 | -1): void {
    this.#bytes += sign * bytes;
    this.#memory.waitingBytes += sign * bytes;
    this.#calls += sign * calls;
    if (isLocal) this.#locals += sign;
    if (source.type === 'peer') this.#forwarded += sign;
  }

  #checkLimits(bytes: number): void {
    if (this.#calls >= PENDING_MAX || this.#memory.waitingBytes + bytes > this.#memory.waitingBytesMax) {
      throw new PaxmeshError('overloaded', 'too many proposals are waiting on this node', { retryAfterMs: 1000 });
    }
  }
}
