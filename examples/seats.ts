import { defineMachine, reject } from 'paxmesh';

export const seats = defineMachine({
  name: 'seats',
  initial: () => new Map<string, string>(),
  apply(state, { seat, guest }: { seat: string; guest: string }, { append }) {
    if (state.has(seat)) reject(`${seat} is taken`);
    append(`guest/${guest}`, { booked: seat });
    return state.set(seat, guest).size;
  },
  query: (state, seat: string) => state.get(seat),
});
