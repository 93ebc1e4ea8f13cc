// The rules of the shop, which every server runs. A timer eventually removes every entry, so the state only grows with
// the number of shows on sale.
import { type CommandContext, defineMachine, defineStreams, reject } from 'paxmesh';
import { z } from 'zod';

type Order = { order: string; show: string; title: string; seat: number; email: string };
type Show = { title: string; email: string; seats: number; holdSeconds: number; taken: Set<number>; sold: number };

export type ShopEvent =
  | ({ type: 'held' | 'paid' | 'expired' } & Order)
  | { type: 'closed'; title: string; sold: number; email: string };

/** An order's stream has `held`, and then `paid` or `expired`. A show's stream only has `closed`. */
export const events = defineStreams<ShopEvent>('shop/');

export const NewShow = z.object({
  title: z.string().min(1).max(200),
  email: z.email().max(254),
  seats: z.int().min(1).max(100_000),
  closesAt: z.iso.datetime({ offset: true }),
  holdSeconds: z.int().min(1).max(3600).default(600),
});
export const NewOrder = z.object({ show: z.string().max(20), seat: z.int().min(1), email: z.email().max(254) });
export const Payment = z.object({ order: z.string().max(20) });

// The schema leaves these out, so only timers can send them.
type Expire = { type: 'expire'; hold: Order };
type Close = { type: 'close'; id: string };

export const shop = defineMachine({
  name: 'shop',
  schema: z.discriminatedUnion('type', [
    NewShow.extend({ type: z.literal('open') }),
    NewOrder.extend({ type: z.literal('hold') }),
    Payment.extend({ type: z.literal('pay') }),
  ]),
  initial: () => ({ lastId: 0, shows: new Map<string, Show>(), holds: new Map<string, Order>() }),
  // Nothing is rolled back, so each function checks everything before it changes anything.
  apply: {
    open(state, { title, email, seats, closesAt, holdSeconds }, { setTimer }: CommandContext<Close>) {
      const id = String(++state.lastId);
      state.shows.set(id, { title, email, seats, holdSeconds, taken: new Set(), sold: 0 });
      // A date, because the show begins on time even if the shop has been down.
      setTimer(`show/${id}`, new Date(closesAt), { type: 'close', id });
      return { show: id };
    },
    hold(state, { show, seat, email }, { append, setTimer }: CommandContext<Expire>) {
      const { title, seats, taken, holdSeconds } = state.shows.get(show) ?? reject(`show ${show} is not on sale`);
      if (seat > seats) reject(`there are only ${seats} seats`);
      if (taken.has(seat)) reject(`seat ${seat} is taken`);
      const order = String(++state.lastId);
      const hold = { order, show, title, seat, email };
      taken.add(seat);
      state.holds.set(order, hold);
      // A duration, because an outage must not use up the buyer's time to pay.
      setTimer(`order/${order}`, holdSeconds * 1000, { type: 'expire', hold });
      append(events.name(`order/${order}`), { type: 'held', ...hold });
      return { order };
    },
    pay(state, { order }, { append, clearTimer }) {
      const hold = state.holds.get(order) ?? reject(`order ${order} is not waiting for a payment`);
      const show = state.shows.get(hold.show) ?? reject(`show ${hold.show} is not on sale`);
      show.sold += 1;
      state.holds.delete(order);
      clearTimer(`order/${order}`);
      append(events.name(`order/${order}`), { type: 'paid', ...hold });
      return { title: hold.title, seat: hold.seat };
    },
    expire(state, { hold }: Expire, { append }) {
      state.holds.delete(hold.order);
      state.shows.get(hold.show)?.taken.delete(hold.seat);
      append(events.name(`order/${hold.order}`), { type: 'expired', ...hold });
    },
    close(state, { id }: Close, { append }) {
      const { title, sold, email } = state.shows.get(id) ?? reject(`show ${id} is not on sale`);
      state.shows.delete(id);
      append(events.name(`show/${id}`), { type: 'closed', title, sold, email });
    },
  },
  query({ shows }, id: string) {
    const show = shows.get(id);
    return show && { title: show.title, seats: show.seats, taken: [...show.taken] };
  },
});
