// `paxmesh/test`.
export { logStoreSuite } from './testing/conformance/log-store.js';
export { damagedStoreSuite } from './testing/conformance/log-store-damage.js';
export type { FragileMedium, Medium } from './testing/conformance/log-store-world.js';
export type { RegisterTest } from './testing/conformance/register.js';
export { type TransportNode, type TransportWorld, transportSuite } from './testing/conformance/transport.js';
export { type TestMachineOptions, testMachine } from './testing/test-machine/index.js';
export { createTestNode, type TestNode, type TestNodeOptions } from './testing/test-node.js';
