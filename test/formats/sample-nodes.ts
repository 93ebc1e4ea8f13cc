// Runs real nodes that write or open a sample.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { dirname, join } from 'node:path';
import type { TestContext } from 'node:test';
import { promisify } from 'node:util';
import { ProcessCluster } from '../cluster/cluster.js';
import { cleanEnvironment, eventually } from '../cluster/node-process.js';
import { ADMIN_TOKEN, type Answers, assertReads, assertWrites, type Comparison, send } from './answers.js';
import { machinesOf, nodesOf, unpackFiles } from './samples.js';

/** The settings of every node. Idempotency keys belong to the name of a token, and a store in Redis knows its secret. */
export const SAMPLE_ENV = {
  PAXMESH_TOKENS: `ops:admin:${ADMIN_TOKEN}`,
  PAXMESH_CLUSTER_SECRET: 'the-secret-of-all-samples',
};

/** This machine has a command that throws, and the samples are from after a crash, so no record confirms that. */
export const CONVERT_ENV = { PAXMESH_ALLOW_CHANGED_REPLAY: 'alarms' };

const UNREADABLE = /^.*"note":"[^"]*(?:damage|differs|diverged|halted|-lost|state-replaced).*$/gm;

/** At this time, every timer of a sample is due, and everything with a time to live has expired. */
export const FUTURE_MS = Date.parse('2201-01-01');

/**
 * Returns the options of Node.js with which a program's wall clock starts at this time. A restore adds the age of the backup to
 * the group's time, so without them, idempotency keys and everything with a time to live would expire as a sample gets older.
 */
export function clockAt(wallMs: number): readonly string[] {
  const code = `const { now } = Date, offset = ${wallMs} - now(); Date.now = () => now() + offset;`;
  return ['--import', `data:text/javascript,${encodeURIComponent(code)}`];
}

/** Runs Node.js with these arguments, such as a build and its command, and returns the output. */
export async function runProgram(...args: readonly string[]): Promise<string> {
  const env = cleanEnvironment({ ...CONVERT_ENV, PAXMESH_TOKEN: ADMIN_TOKEN });
  return (await promisify(execFile)(process.execPath, args, { env })).stdout;
}

/** Returns the nodes of a part of a sample, such as `protocol-1/files`, with their stores, and with the machines of `app`. */
export async function stoppedSample(t: TestContext, part: string, app = dirname(part)): Promise<ProcessCluster> {
  const env = { ...SAMPLE_ENV, PAXMESH_MACHINES: machinesOf(app) };
  const cluster = await ProcessCluster.make({ nodes: nodesOf(part).length, env });
  t.after(() => cluster.close());
  for (const { id } of cluster.nodes) await unpackFiles(`${part}/${id}`, join(cluster.directory, id));
  return cluster;
}

/** Restores a backup and starts a node with it, whose wall clock is at `wallMs`. */
export async function startRestored(
  command: string,
  backup: string,
  machines: string,
  wallMs: number,
): Promise<ProcessCluster> {
  const program = [...clockAt(wallMs), command];
  const env = { ...SAMPLE_ENV, PAXMESH_MACHINES: machines };
  const cluster = await ProcessCluster.make({ nodes: 1, program: [...program, 'serve'], env });
  const { PAXMESH_STORE: store = '', PAXMESH_MEMBERS: members = '' } = cluster.node('a').settings;
  try {
    await runProgram(...program, 'restore', backup, '--node', 'a', '--store', store, '--members', members);
    await startNodes(cluster);
    return cluster;
  } catch (error) {
    await cluster.close();
    throw error;
  }
}

/** Waits until all timers of `main` have fired, and everything with a time to live has expired. */
export function untilExpired(url: string): Promise<void> {
  const read = async (path: string) => JSON.stringify((await send(url, { line: `GET /v1/groups/main${path}` })).answer);
  return eventually('no work is due', async () => {
    let expiring = '';
    for (const path of ['/machines/counter', '', '/kv', '/locks', '/streams']) expiring += await read(path);
    return !/"timers":[1-9]|"dueAtMs":\d|"owner"|\/session"|\/expiring"/.test(expiring);
  });
}

/** Asserts that a running cluster answers as the writer of its sample did, and continues in the same way. */
export async function assertWhole(
  cluster: ProcessCluster,
  answers: Answers,
  comparison: Comparison = {},
): Promise<void> {
  const { url } = cluster.node('a');
  // This read waits until the node has applied its log.
  await send(url, { line: 'GET /v1/groups/main/machines/counter' });
  await assertReads(url, answers, comparison);
  await assertWrites(url, answers, comparison);
  assertAllWasRead(cluster);
}

/** Starts all nodes, and waits until they're ready. Fails early if one can't read its store, because it might never get ready. */
export async function startNodes(cluster: ProcessCluster): Promise<void> {
  cluster.startAll();
  for (const node of cluster.nodes) {
    await eventually(`${node.id} is ready`, () => {
      assertAllWasRead(cluster);
      assert.ok(node.isRunning, `${node.id} has stopped: ${node.stderr}`);
      return node.isReady();
    });
  }
}

/** The answers aren't enough, because a node that rejects its checkpoint can get the state from an older one, or from its peers. */
function assertAllWasRead({ nodes }: ProcessCluster): void {
  for (const { id, log } of nodes) assert.deepEqual(log.match(UNREADABLE) ?? [], [], `the log of ${id}`);
}
