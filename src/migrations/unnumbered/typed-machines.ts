// Machines of `defineMachine` in the unnumbered format. Their state needs no conversion, but their timers do.
//
// A timer's command didn't name its timer: it fired the first one, if that was due and had the same command. The name can't be
// added offline, because only the app's code knows which timers the commands after the checkpoint have set. So converted commands
// are marked (Command.isConverted), and the replay finds the name with `timerOfConverted`. Without that, the
// timer would stay, and fire a second time.
import { serialize } from 'node:v8';
import type { Timer } from '../../state/state-machine.js';
import { deserializeState } from '../protocol-1/object-state.js';
import { objectsIn } from '../protocol-1/snapshots.js';

/** Returns a machine's section in protocol 1, or null if it needs no change. */
export async function withTimerClocks(chunks: AsyncIterable<Uint8Array>): Promise<Uint8Array | null> {
  const bytes = await objectsIn(chunks);
  if (bytes === null) return null;
  const contents = deserializeState(bytes) as { readonly timers: readonly Omit<Timer, 'clock'>[] };
  if (contents.timers.length === 0) return null;
  return serialize({ ...contents, timers: contents.timers.map((timer): Timer => ({ ...timer, clock: 'timeMs' })) });
}
