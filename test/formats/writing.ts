// The steps that all scripts share that write a sample.
import { copyFile, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { brotliCompressSync } from 'node:zlib';
import { Cluster } from '../cluster/cluster.js';
import type { Answers } from './answers.js';
import { KEPT_BUILD, SAMPLES } from './builds.js';
import { SampleWriter } from './contents.js';
import { runProgram, SAMPLE_ENV } from './sample-nodes.js';
import { packStore, saveCompressed } from './samples.js';

const MACHINES = join(SAMPLES, 'machines.mjs');

/** Returns the command `paxmesh` of a built checkout. */
export const commandOf = (checkout: string): string => join(checkout, 'bin', 'paxmesh.js');

/** Starts a cluster in which `seats` and `tables` have used version 1, and whose nodes now have version 2. */
export async function startUpgraded(nodes: number, program: readonly string[], env: Record<string, string>) {
  const cluster = await Cluster.make({ nodes, program, env: { ...SAMPLE_ENV, ...env } });
  const first = join(cluster.directory, 'first.mjs');
  const source = `import * as all from '${pathToFileURL(MACHINES)}';
    export default Object.values(all).map((machine) => machine.upgrade?.from ?? machine);`;
  await writeFile(first, source);
  for (const machines of [first, MACHINES]) {
    await Promise.all(cluster.nodes.map((node) => node.isRunning && node.stop()));
    for (const node of cluster.nodes) node.settings = { ...node.settings, PAXMESH_MACHINES: machines };
    cluster.startAll();
    await cluster.untilReady();
    const writer = new SampleWriter(cluster.node('a').url);
    for (const name of ['seats', 'tables'])
      await writer.command(name, { seat: `A${Number(machines === first)}`, guest: 'ada' });
  }
  return cluster;
}

/** Kills all nodes, and saves their stores in `folder`. */
export async function saveStores(cluster: Cluster, folder: string): Promise<void> {
  await cluster.killAll();
  for (const { id, settings } of cluster.nodes) await packStore(settings['PAXMESH_STORE'] ?? '', id, join(folder, id));
}

export async function saveBackup(cluster: Cluster, command: string, folder: string): Promise<string> {
  const file = join(cluster.directory, 'backup');
  await runProgram(command, 'backup', file, '--url', cluster.node('a').url);
  await saveCompressed(join(folder, 'backup'), await readFile(file));
  return file;
}

export function saveAnswers(answers: Answers, folder: string, name = 'answers'): Promise<void> {
  return saveCompressed(join(folder, `${name}.json`), Buffer.from(JSON.stringify(answers, null, 1)));
}

/** Saves the machines, and the build as one file. */
export async function saveCode(build: string, folder: string): Promise<void> {
  await copyFile(MACHINES, join(folder, 'machines.mjs'));
  await writeFile(join(folder, KEPT_BUILD), brotliCompressSync(build));
}
