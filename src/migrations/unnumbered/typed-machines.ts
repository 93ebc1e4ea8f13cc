// Machines of `defineMachine` in the unnumbered format. Their state needs no conversion, but their timers do.
//
// A timer's command didn't name its timer: it fired the first one, if that was due and had the same command. The name can't be
// added offline, because only the app's code knows which timers the commands after the checkpoint have set. So converted commands
// are marked (Command.isConverted), and the node that replays them finds the name with `timerOfConverted`. Without that, the
// timer would stay, and fire a second time.
import { serialize } from 'node:v8';
import type { Timer } from '../../state/state-machine.js';
import { deserializeState } from '../protocol-1/object-state.js';

/** Every snapshot of such a machine begins with these bytes, which only have the first of its members. */
const PREFIX = serialize({ version: null }).subarray(0, '\xff\x0fo"\x07version'.length);
const MEMBERS = 'version,state,lastSum,commandsSinceSum,timers';

/**
 * Returns a machine's section in protocol 1, or null if it needs no change. A section doesn't say which kind of machine wrote it,
 * so this goes by its form. The section of a low-level machine can be huge, and is only read as far as its first chunk.
 */
export async function withTimerClocks(chunks: AsyncIterable<Uint8Array>): Promise<Uint8Array | null> {
  const read: Uint8Array[] = [];
  for await (const chunk of chunks) {
    if (read.length === 0 && !PREFIX.equals(chunk.subarray(0, PREFIX.length))) return null;
    read.push(chunk);
  }
  if (read.length === 0) return null;
  const contents = deserializeState(Buffer.concat(read)) as { readonly timers: readonly Omit<Timer, 'clock'>[] };
  if (Object.keys(contents).join() !== MEMBERS || contents.timers.length === 0) return null;
  return serialize({ ...contents, timers: contents.timers.map((timer): Timer => ({ ...timer, clock: 'timeMs' })) });
}
