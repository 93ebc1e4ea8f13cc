// The machine that the examples of openapi.yaml ask. It answers every query with its last command.
import { defineMachine } from 'paxmesh';
import type { StateMachine } from '../../../src/state/state-machine.js';

/** The machine that is repaired. */
export const seats = defineMachine({
  name: 'seats',
  initial: () => ({ bookings: new Map<string, unknown>() }),
  apply: ({ bookings }, seat: string) => bookings.set(seat, null).size,
});

export function auction(): StateMachine {
  let last = '';
  return {
    name: 'auction',
    apply({ bytes }) {
      last = Buffer.from(bytes).toString();
      return { result: null };
    },
    query: () => last || null,
    snapshot: () => [Buffer.from(last)],
    async restore(parts) {
      let restored = '';
      for await (const part of parts) restored += Buffer.from(part).toString();
      return () => {
        last = restored;
      };
    },
  };
}
