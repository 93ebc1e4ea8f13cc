// The engine's own machines, and their JSON commands. These come from the group's own nodes, but a faulty or hostile
// peer can write anything into the log. So each field is checked, and a command that cannot be read changes nothing.
import { BadCommand, type Check, textOf } from '../../base/checks.js';
import { readOneRow, writeLines } from '../format/json-lines.js';
import type { Applied, ApplyContext, Draft, Rejected, StateMachine } from '../state-machine.js';

/** Longer commands are refused before they are parsed. */
const COMMAND_BYTES_MAX = 256 * 1024;

export const shortText = textOf(0, 4096);

/** Returns null if this is not such a command. */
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
