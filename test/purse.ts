// A state machine in several versions, for tests of deploys. It does everything careless that the engine must survive: it
// overwrites its input, returns its own state, reuses a buffer, and writes snapshots that older code would misread.
import { crc32 } from 'node:zlib';
import type { StateMachine } from '../src/state/state-machine.js';

export interface PurseOptions {
  readonly name?: string;
  /** Its snapshots lack the last entry. */
  readonly isLossy?: boolean;
  /** It uses its new rule before the log has switched. */
  readonly isEarly?: boolean;
}

/** Lists each command with the version of the rule that applied it, such as `ada@2`. Gifts are new in version 2. */
export function purse(version: number, { name = 'purse', isLossy, isEarly }: PurseOptions = {}): StateMachine {
  let entries: string[] = [];
  const chunk = Buffer.alloc(16);
  return {
    name,
    version,
    apply({ bytes }, agreed) {
      const text = String(bytes);
      bytes.fill(0);
      const rule = isEarly ? version : Math.min(version, agreed.version);
      if (text.startsWith('gift') && rule < 2) return { rejected: 'there are no gifts' };
      entries.push(`${text}@${rule}`);
      if (text.startsWith('oops')) throw new Error('oops');
      return { result: entries.at(-1) };
    },
    query: () => entries,
    digest: () => crc32(entries.join()),
    *snapshot() {
      const kept = isLossy ? entries.slice(0, -1) : entries;
      const whole = Buffer.from(JSON.stringify({ [`shape${version}`]: kept }));
      for (let at = 0; at < whole.length; at += chunk.length) yield chunk.subarray(0, whole.copy(chunk, 0, at));
    },
    async restore(parts) {
      let text = '';
      for await (const part of parts) {
        text += String(part);
        part.fill(0);
      }
      const shapes = Object.entries<string[]>(JSON.parse(text));
      const [, read = []] = shapes.find(([shape]) => shape <= `shape${version}`) ?? [];
      return () => {
        entries = read;
      };
    },
  };
}
