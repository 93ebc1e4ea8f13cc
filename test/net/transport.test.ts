import { test } from 'node:test';
import { transportSuite } from '../../src/testing/conformance/transport.js';
import { meshWorld } from './mesh-world.js';

transportSuite(test, async () => meshWorld({ secrets: [Buffer.from('of this test')] }));
