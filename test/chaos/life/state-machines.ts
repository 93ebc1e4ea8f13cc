// The state machine of the long life. The variable TALLY_VERSION selects the version that a server was deployed with.
import { defineMachine } from '../../../packages/client/src/index.js';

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
