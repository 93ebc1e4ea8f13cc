// The system's machines hold what a group needs in order to run itself. Their names begin with `$`, which only the engine can
// address.
//
//   $membership   membership.ts         the members and their roles
//   $master       master.ts             who holds the lease
//   $settings     settings.ts           how much of the log is kept
//   $proposals    idempotency-keys.ts   the outcomes of commands with an idempotency key
//   $groups       groups.ts             the other groups and their placements (only used in `main`)
//   $tokens       tokens.ts             access tokens (only used in `main`)
//
// Unlike the commands of features, theirs are in the log and run on every node. So they can be proposed without an up-to-date
// state, and a master can renew its lease while it's still applying earlier instances. A command that depends on what its sender
// saw names that version, and is refused if another change came first.
//
// All but `$proposals` extend SystemMachine, whose state is a single row of JSON.
//
// The invariants, and what goes wrong without them:
//
// 1. Every field is checked when the command is applied, and an unreadable command is refused. These commands come from the
//    group's own nodes, but a faulty or hostile peer can write anything into the log, and malformed data could crash every node
//    that applies it.
// 2. Every node gives a command the same meaning, in every release. That's why the checks come from base/checks.ts instead of a
//    library, and why new commands or fields need a new protocol. A node that refused what its peers accept would diverge from
//    them.
// 3. The row is replaced, never modified, because callers cache what they derive from it by its identity.
import { BadCommand, type Check, textOf } from '../../base/checks.js';
import { readOneRow, writeLines } from '../format/json-lines.js';
import type { Applied, ApplyContext, Draft, Rejected, StateMachine } from '../state-machine.js';

/** Longer commands are refused before they are parsed. */
const COMMAND_BYTES_MAX = 256 * 1024;

export const shortText = textOf(0, 4096);

/** Parses a command, or returns null if it's too long, isn't JSON or fails the check. */
export function readSystemCommand<T>({ encoding, bytes }: Draft, check: Check): T | null {
  if (encoding !== 'json' || bytes.length > COMMAND_BYTES_MAX) return null;
  try {
    const command: unknown = JSON.parse(Buffer.from(bytes).toString('utf8'));
    check(command, 'the command');
    return command as T;
  } catch (error) {
    if (error instanceof SyntaxError || error instanceof BadCommand) return null;
    throw error;
  }
}

export const UNREADABLE: Rejected = { rejected: 'not a command of this system machine' };

/** A machine whose state is one row of JSON. */
export abstract class SystemMachine<Row, Command> implements StateMachine {
  abstract readonly name: string;
  protected row: Row;
  readonly #check: Check;

  constructor(row: Row, check: Check) {
    this.row = row;
    this.#check = check;
  }

  protected abstract change(command: Command, context: ApplyContext): Applied;

  checkDraft(draft: Draft): Draft | Rejected {
    return readSystemCommand<Command>(draft, this.#check) === null ? UNREADABLE : draft;
  }

  apply(draft: Draft, context: ApplyContext): Applied {
    const command = readSystemCommand<Command>(draft, this.#check);
    return command === null ? UNREADABLE : this.change(command, context);
  }

  snapshot(): Iterable<Uint8Array> {
    return writeLines([this.row]);
  }

  async restore(chunks: AsyncIterable<Uint8Array>): Promise<() => void> {
    const row = await readOneRow<Row>(chunks);
    return () => {
      this.row = row;
    };
  }
}
