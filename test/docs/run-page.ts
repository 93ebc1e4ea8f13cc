// Runs the shell examples of a page as they are written, against a live cluster.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { watched } from '../children.js';
import { CLI, cleanEnvironment } from '../cluster/node-process.js';
import { freePorts } from '../free-port.js';
import { scratchDirectory } from '../scratch.js';
import { examplesOf, outputPattern, pastedIn, Shell } from './shell-examples.js';

const ROOT = fileURLToPath(new URL('.', import.meta.resolve('#package.json')));
/** A node as `npm start` lists it. */
const NODE_LINE = /http:\/\/127\.0\.0\.1:(\d+) +pid (\d+)/g;

interface Options {
  /** The first program of the page goes to the nodes. */
  readonly machines?: boolean;
  /** Programs whose first line is a comment with a file name are saved, and the commands run beside them. */
  readonly hasPrograms?: boolean;
  /** Runs after the last command, with the same cluster. */
  readonly afterwards?: (shell: { readonly cwd: string; readonly env: NodeJS.ProcessEnv }) => Promise<void>;
  /** The program that starts the cluster. */
  readonly dev?: readonly string[];
  readonly settings?: Readonly<Record<string, string>>;
}

/** Checks that every command of this page prints what the page shows. */
export async function runPage(document: string, options: Options = {}): Promise<void> {
  const { machines = false, dev = [CLI, 'dev'], settings = {} } = options;
  const markdown = readFileSync(join(ROOT, document), 'utf8');
  const examples = [...examplesOf(markdown), ...pastedIn(markdown)];
  assert.ok(examples.length > 1);
  const directory = scratchDirectory();
  writeFileSync(join(directory, '.curlrc'), 'silent\nshow-error\n');
  const env = cleanEnvironment({ CURL_HOME: directory, ...settings });
  const [, program = ''] = /^```js\n([\s\S]*?)^```$/m.exec(markdown) ?? [];
  if (machines) writeFileSync(join(directory, 'machines.mjs'), program);
  const flags = machines ? ['--machines', join(directory, 'machines.mjs')] : [];
  const cluster = await startCluster(directory, env, [...dev, ...flags]);
  const cwd = options.hasPrograms ? projectWith(markdown) : ROOT;
  const shellOptions = { cwd, env: { ...env, PAXMESH_URL: urlsOf(cluster) } };
  const shell = new Shell(shellOptions);
  try {
    for (const example of examples) {
      const command = await onThisCluster(example.command, cluster);
      const expected = outputPattern(example);
      if (example.isInterrupted) await shell.runUntil(command, expected);
      else assert.match((await shell.run(command)).trim(), expected, `$ ${command}`);
    }
    await options.afterwards?.(shellOptions);
  } finally {
    shell.close();
    await cluster.stop();
  }
}

/** Returns a new project with the programs of a page, and the packages of this checkout. */
function projectWith(markdown: string): string {
  const directory = scratchDirectory();
  writeFileSync(join(directory, 'package.json'), '{"type":"module"}');
  symlinkSync(join(ROOT, 'node_modules'), join(directory, 'node_modules'));
  for (const [, program = '', name = ''] of markdown.matchAll(/^```[jt]s\n(\/\/ ([\w-]+\.[jt]s)\n[\s\S]*?)^```$/gm)) {
    writeFileSync(join(directory, name), program);
  }
  return directory;
}

interface Cluster {
  readonly port: number;
  /** Process ids by port. */
  readonly pids: ReadonlyMap<number, string>;
  stop(): Promise<void>;
}

async function startCluster(directory: string, env: NodeJS.ProcessEnv, command: readonly string[]): Promise<Cluster> {
  const port = await freePorts(3);
  const args = [...command, '--port', String(port), '--data', join(directory, 'data')];
  const child = watched(spawn(process.execPath, args, { env, stdio: ['ignore', 'pipe', 'inherit'] }));
  let text = '';
  for await (const piece of child.stdout.setEncoding('utf8').iterator({ destroyOnReturn: false })) {
    text += piece;
    if (text.includes('Ctrl-C')) break;
  }
  child.stdout.resume();
  const stop = async () => {
    const stopped = once(child, 'exit');
    child.kill('SIGTERM');
    await stopped;
  };
  return { port, pids: new Map([...text.matchAll(NODE_LINE)].map(([, at, pid = '']) => [Number(at), pid])), stop };
}

const urlsOf = ({ pids }: Cluster): string => [...pids.keys()].map((port) => `http://127.0.0.1:${port}`).join();

/** Puts the ports of the running cluster and the process id of its master in the place of those that the document shows. */
async function onThisCluster(command: string, { port, pids }: Cluster): Promise<string> {
  const here = command.replace(/\blocalhost:700([123])\b/g, (_, node) => `localhost:${port + Number(node) - 1}`);
  if (!here.startsWith('kill -9 ')) return here;
  const { url } = (await (await fetch(`http://127.0.0.1:${port}/v1/groups/main/master`)).json()) as { url: string };
  return `kill -9 ${pids.get(Number(new URL(url).port))}`;
}
