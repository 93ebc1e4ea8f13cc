// The servers load this file, so it must not import the tests' helpers, which install signal handlers.
import { type CommandContext, defineIndex, defineMachine } from '../../../packages/client/src/index.js';

const STREAMS = 8;
const SHIPPING_MS = 2000;
/** The machine keeps this many orders of each stream, and all that aren't shipped. */
export const ORDERS_KEPT = 10;
export const KINDS = ['placed', 'shipped'] as const;

type Ship = { type: 'ship'; order: number };

export interface OrderEvent {
  readonly kind: (typeof KINDS)[number];
  readonly order: number;
}

interface Order {
  readonly number: number;
  isShipped: boolean;
}

export const streamOf = (order: number): string => `order/${order % STREAMS}`;

const newestByStream = defineIndex(({ number }: Order) => [streamOf(number), -number]);
const unshipped = defineIndex(({ number, isShipped }: Order) => (isShipped ? null : [number]));

/** Each order is placed by a client and shipped by a timer, and both append an event. */
export const orders = defineMachine({
  name: 'orders',
  initial: () => ({ placed: 0, shipped: 0, recent: new Map<number, Order>() }),
  indexes: { recent: [newestByStream, unshipped] },
  apply: {
    place(state, _command: object, { append, setTimer }: CommandContext<Ship>) {
      const order = ++state.placed;
      state.recent.set(order, { number: order, isShipped: false });
      const older = newestByStream.range(state.recent, { prefix: [streamOf(order)] }).slice(ORDERS_KEPT);
      for (const [number, { isShipped }] of older) if (isShipped) state.recent.delete(number);
      append(streamOf(order), { kind: 'placed', order });
      setTimer(String(order), SHIPPING_MS, { type: 'ship', order });
      return order;
    },
    ship(state, { order }: Ship, { append }) {
      state.shipped++;
      (state.recent.get(order) as Order).isShipped = true;
      append(streamOf(order), { kind: 'shipped', order });
    },
  },
  query: ({ placed, shipped, recent }, stream: string) => ({
    placed,
    shipped,
    newest: newestByStream.range(recent, { prefix: [stream], limit: ORDERS_KEPT }).map(([number]) => number),
    unshipped: unshipped.range(recent).length,
  }),
});
