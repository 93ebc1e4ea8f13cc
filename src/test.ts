// `paxmesh/test`.
export { logStoreSuite } from './conformance/log-store.js';
export { damagedStoreSuite } from './conformance/log-store-damage.js';
export type { FragileMedium, Medium } from './conformance/log-store-world.js';
export type { RegisterTest } from './conformance/register.js';
export { type TransportNode, type TransportWorld, transportSuite } from './conformance/transport.js';
export { type TestMachineOptions, testMachine } from './embed/test-machine/index.js';
export { createTestNode, type TestNode, type TestNodeOptions } from './embed/test-node.js';
