// Counts the commands on which users' machines have thrown. The counts follow from the log, so a restart neither forgets a
// failure nor reports an old one as new. Errors can contain users' data, so their text only goes to the logger.
import { asBuffer } from '../../base/bytes.js';
import type { InstanceId, Millis } from '../../core/ids.js';
import type { Command } from '../format/command.js';

export interface MachineFailures {
  readonly machine: string;
  /** Number of failures since the group was created, including those of timers. */
  readonly count: number;
  /** This and the following fields describe the last failure. */
  readonly instance: InstanceId;
  readonly wallMs: Millis;
  readonly type: string | null;
  readonly isTimer: boolean;
}

const TYPE_LENGTH_MAX = 64;

/** Returns the member `type` of a command, by which a machine usually selects its function, or null. */
export function typeOf(
  { encoding, bytes }: Pick<Command, 'encoding' | 'bytes'>,
  lengthMax = TYPE_LENGTH_MAX,
): string | null {
  try {
    const { type } = Object(encoding === 'json' ? JSON.parse(asBuffer(bytes).toString()) : null);
    return typeof type === 'string' ? type.slice(0, lengthMax) : null;
  } catch {
    // The command has no type if it isn't JSON, which can be why it has failed.
    return null;
  }
}
