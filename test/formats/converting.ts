// Runs the steps of a conversion, as an operator would.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { shellWord } from '../../src/base/shell-word.js';
import { type ClusterOptions, ProcessCluster } from '../cluster/cluster.js';
import { CLI, cleanEnvironment, eventually, type NodeProcess } from '../cluster/node-process.js';
import { type Answers, assertReads, assertWrites, send } from './answers.js';
import { CONVERT_ENV, SAMPLE_ENV, startNodes } from './sample-nodes.js';
import { machinesOf } from './samples.js';

export interface Ended {
  readonly status: number | string;
  readonly stdout: string;
  readonly stderr: string;
}

/** Runs a line that begins with `paxmesh` in a shell. The status is the name of a signal if one has ended it. */
export function shell(line: string, nodeOptions: readonly string[] = [], env = {}): Promise<Ended> {
  const program = ['exec', ...[process.execPath, ...nodeOptions, CLI].map(shellWord)].join(' ');
  return new Promise((resolve) => {
    execFile(
      'sh',
      ['-c', line.replace('paxmesh', () => program)],
      { env: cleanEnvironment({ ...CONVERT_ENV, ...env }) },
      (error, stdout, stderr) => {
        resolve({ status: error?.signal ?? error?.code ?? 0, stdout, stderr });
      },
    );
  });
}

/** Prepares nodes with the settings and the machines of the sample. */
export async function sampleCluster(t: TestContext, options: ClusterOptions = {}): Promise<ProcessCluster> {
  const env = { ...SAMPLE_ENV, PAXMESH_MACHINES: machinesOf('unnumbered'), ...options.env };
  const cluster = await ProcessCluster.make({ ...options, env });
  t.after(() => cluster.close());
  return cluster;
}

export function storeOf(node: NodeProcess): string {
  return node.settings['PAXMESH_STORE'] as string;
}

export function useStore(node: NodeProcess, store: string): void {
  node.settings = { ...node.settings, PAXMESH_STORE: store };
}

/** Starts a node that must refuse to run, and returns what it prints. */
export async function refusalOf(node: NodeProcess): Promise<string> {
  const before = node.stderr.length;
  node.start();
  await eventually(`${node.id} refuses to run`, () => node.stderr.length > before && node.stderr.endsWith('\n'));
  assert.equal((await node.untilExit()).status, 1);
  return node.stderr.slice(before).trim();
}

/** Returns the command that a node prints for its old store, with the stores of the others filled in. */
export async function printedCommand(cluster: ProcessCluster, node: NodeProcess): Promise<string> {
  const [command = ''] = /paxmesh convert .*$/.exec(await refusalOf(node)) ?? [];
  return command.replace(/(?:embedded:DIRECTORY|REDIS_URL)_OF_(\w)/g, (_, id) =>
    storeOf(cluster.node(id.toLowerCase())),
  );
}

/** The voters of the groups that aren't on all nodes. */
type Placed = Readonly<Record<string, readonly string[]>>;

/** Runs the command that node a prints, and starts the new cluster. Returns the command's output. */
export async function convertAsPrinted(
  cluster: ProcessCluster,
  storeFor: (old: string) => string,
  placed?: Placed,
): Promise<string> {
  const a = cluster.node('a');
  const { status, stdout, stderr } = await shell(
    `${await printedCommand(cluster, a)} --members ${a.settings['PAXMESH_MEMBERS']}`,
  );
  assert.equal(status, 0, stderr);
  await startConverted(cluster, a, storeFor, placed);
  return stdout;
}

/** The new stores that a node suggests. */
export const inFiles = (store: string) => `${store}-converted`;
export const inRedis = (url: string) => `${url}?name=main-converted`;

/** Starts the node with the converted store, and the others with empty ones, until each group has its voters. */
export async function startConverted(
  cluster: ProcessCluster,
  first: NodeProcess,
  storeFor: (old: string) => string,
  placed: Placed = {},
): Promise<void> {
  for (const node of cluster.nodes) useStore(node, storeFor(storeOf(node)));
  await startNodes(cluster);
  const get = async (path: string) => Object((await send(first.url, { line: `GET /v1/${path}` })).answer);
  for (const { group } of (await get('groups')).groups) {
    const expected = String(placed[group] ?? cluster.nodes.map(({ id }) => id));
    await eventually(`${expected} vote in ${group}`, async () => {
      const members: readonly { id: string; role: string }[] = (await get(`groups/${group}/members`)).members ?? [];
      return String(members.flatMap(({ id, role }) => (role === 'voter' ? id : [])).sort()) === expected;
    });
  }
}

/** Asserts that every node answers as the old build did, and that the cluster continues as that did. */
export async function assertConverted(cluster: ProcessCluster, answers: Answers): Promise<void> {
  // The list of consumers has one of a machine, which is dropped.
  const comparison = { isUnnumbered: true, isNewHistory: true, except: /main\/consumers |of-notes/ };
  const listed = answers.reads.find(({ line }) => line.endsWith('main/consumers'));
  const positions = (answer: unknown) =>
    Object(answer).items.map(({ name, instanceId, streamPrefix }: Record<string, unknown>) => ({
      name,
      instanceId,
      streamPrefix,
    }));
  const kept = positions(listed?.answer).filter(({ name }: { name: string }) => name !== 'of-notes');
  for (const { url } of cluster.nodes) {
    await assertReads(url, answers, comparison);
    assert.deepEqual(positions((await send(url, listed as Answers['reads'][0])).answer), kept);
    const { machineActivity } = Object((await send(url, { line: 'GET /v1/groups/main' })).answer);
    assert.equal(machineActivity.alarms.timers, 2, 'timers that have fired, or whose command threw, are not pending');
  }
  await assertWrites(cluster.urls.at(-1) as string, answers, comparison);
  for (const { id, log } of cluster.nodes) assert.doesNotMatch(log, /state-differs|checkpoint-damaged|halted/, id);
}

/** Returns every file in a directory with its bytes. */
export function contentsOf(directory: string): ReadonlyMap<string, Buffer> {
  const files = readdirSync(directory, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile());
  const paths = files.map(({ parentPath, name }) => join(parentPath, name));
  return new Map(paths.map((path) => [path, readFileSync(path)]));
}
