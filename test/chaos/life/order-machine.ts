// The servers load this file, so it must not import the tests' helpers, which install signal handlers.
import { type CommandContext, defineMachine } from '../../../packages/client/src/index.js';

const STREAMS = 8;
const SHIPPING_MS = 2000;
export const KINDS = ['placed', 'shipped'] as const;

type Ship = { type: 'ship'; order: number };

export interface OrderEvent {
  readonly kind: (typeof KINDS)[number];
  readonly order: number;
}

export const streamOf = (order: number): string => `order/${order % STREAMS}`;

/** Each order is placed by a client and shipped by a timer, and both append an event. */
export const orders = defineMachine({
  name: 'orders',
  initial: () => ({ placed: 0, shipped: 0 }),
  apply: {
    place(state, _command: object, { append, setTimer }: CommandContext<Ship>) {
      const order = ++state.placed;
      append(streamOf(order), { kind: 'placed', order });
      setTimer(String(order), SHIPPING_MS, { type: 'ship', order });
      return order;
    },
    ship(state, { order }: Ship, { append }) {
      state.shipped++;
      append(streamOf(order), { kind: 'shipped', order });
    },
  },
  query: (state) => state,
});
