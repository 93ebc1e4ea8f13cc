// The state machines of the soak test. The variable TALLY_VERSION selects the version of `tally` that a server was deployed with.
import { defineMachine } from '../../../packages/client/src/index.js';

export { orders } from './order-machine.js';

const first = defineMachine({
  name: 'tally',
  initial: () => ({ count: 0 }),
  apply: (state) => ++state.count,
  query: ({ count }) => count,
});

const second = defineMachine({
  name: 'tally',
  version: 2,
  upgrade: { from: first, migrate: ({ count }) => ({ total: count }) },
  initial: () => ({ total: 0 }),
  apply: (state) => ++state.total,
  query: ({ total }) => total,
});

export const tally = process.env['TALLY_VERSION'] === '2' ? second : first;
