// Runs BullMQ's own tests with its queues on a node of Paxmesh.
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { fail, print } from '../../../../../scripts/program.js';
import { NodeProcess } from '../../../../../test/cluster/node-process.js';
import { freePort } from '../../../../../test/free-port.js';
import { DIFFERENCES } from './differences.js';

const USAGE = `usage: npm run test:bullmq -- CHECKOUT [WORD…]

Runs the test files of a checkout of BullMQ, or those whose path contains one of the words, on one node. Fails if a test fails that
packages/jobs/test/bullmq/suite/differences.ts does not list. The checkout must be built, and have its dependencies.`;

/** Test files that are not about queues on any backend. */
const OTHER_FILES: Readonly<Record<string, string>> = {
  'tests/*.redis.test.ts': 'look into Redis',
  'tests/{script_loader,scripts}.test.ts': 'load the Lua scripts of Redis',
  'tests/{cluster,connection,connection-closed-error}.test.ts': 'test the connection to Redis',
  'tests/{*-client,node-redis,adapter-conformance,bun-*}.test.ts': 'test clients of Redis',
  'tests/{postgres/*,postgres-*}.test.ts': 'test the PostgreSQL backend',
};
const TIMEOUT_MS = 30_000;

interface TestCase {
  readonly fullName: string;
  readonly module: { readonly relativeModuleId: string };
  result(): { readonly state: string; readonly note?: string; readonly errors?: readonly { message: string }[] };
}
interface TestModule {
  readonly children: { allTests(): Iterable<TestCase> };
}

const [checkout, ...words] = process.argv.slice(2);
if (checkout === undefined || checkout.startsWith('-')) fail(USAGE);
const root = resolve(checkout);
if (!existsSync(join(root, 'src/classes/queue.ts'))) fail(`${root} is not a checkout of BullMQ`);
const missing = ['node_modules/vitest', 'dist/cjs/commands'].find((path) => !existsSync(join(root, path)));
if (missing !== undefined) fail(`${root} has no ${missing}; name a checkout that is built and has its dependencies`);

const directory = mkdtempSync(join(tmpdir(), 'paxmesh-bullmq-'));
process.on('exit', () => rmSync(directory, { recursive: true, force: true, maxRetries: 3 }));
const port = await freePort();
const node = new NodeProcess('a', port, directory, {
  PAXMESH_MEMBERS: `a=http://127.0.0.1:${port}`,
  PAXMESH_STORE: `embedded:${join(directory, 'store')}`,
});
node.start();
await node.untilReady();

process.chdir(root);
process.env['BULLMQ_TEST_URL'] = node.url;
// Skips the few tests whose jobs open a connection to Redis in a process of their own.
process.env['BULLMQ_TEST_BACKEND'] = 'postgres';
const { startVitest } = await import(createRequire(join(root, 'package.json')).resolve('vitest/node'));
const vitest = await startVitest(
  'test',
  words,
  {
    root,
    config: false,
    watch: false,
    globals: true,
    include: ['tests/**/*.test.ts'],
    exclude: Object.keys(OTHER_FILES),
    setupFiles: [fileURLToPath(import.meta.resolve('./setup.js'))],
    fileParallelism: false,
    testTimeout: TIMEOUT_MS,
    hookTimeout: TIMEOUT_MS,
    // Many tests measure time, and fail now and then on a busy machine.
    retry: 2,
    silent: true,
  },
  { resolve: { alias: { ioredis: fileURLToPath(import.meta.resolve('./no-redis.js')) } } },
);
const modules: readonly TestModule[] = vitest.state.getTestModules();
const tests = modules.flatMap(({ children }) => [...children.allTests()]);
await vitest.close();
await node.stop();

let passed = 0;
let failed = 0;
let unknown = 0;
for (const test of tests) {
  const { state, note = 'BullMQ skips it itself', errors = [] } = test.result();
  const title = `${test.module.relativeModuleId} > ${test.fullName}`;
  if (state === 'passed') passed += 1;
  else if (state === 'skipped') print(`skipped: ${title}\n  ${note}`);
  else {
    failed += 1;
    const reason = DIFFERENCES[test.fullName];
    if (reason === undefined) unknown += 1;
    print(`failed: ${title}\n  ${reason ?? errors[0]?.message}`);
  }
}
for (const [files, reason] of Object.entries(OTHER_FILES)) print(`not run: ${files}, which ${reason}`);
print(`\n${passed} of ${passed + failed} tests passed`);
process.exit(unknown > 0 || passed === 0 ? 1 : 0);
