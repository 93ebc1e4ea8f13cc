// Finds the apps that this user runs on this machine, from the files that they save (embed/local-app.ts).
import type { LocalApp, LocalNode } from '../../packages/client/src/local-nodes.js';
import { projectFolder } from '../node/config/find-store.js';
import { localNodes } from '../node/local-node-file.js';
import { CommandFailed } from './command.js';

type App = LocalNode & { readonly app: LocalApp };

/**
 * Returns the addresses of the app that runs in this project, separated by commas, or null if there is none. Throws CommandFailed with
 * what to type if commands can't reach it, or if there are several clusters.
 */
export function appUrls(): string | null {
  const folder = projectFolder(process.cwd());
  const apps = localNodes().filter((node): node is App => node.app?.folder === folder);
  if (apps.length === 0) return null;
  const isOneCluster = new Set(apps.map(({ app }) => app.cluster)).size === 1;
  const reachable = apps.filter(({ app, origin }) => app.prefix !== null && origin.startsWith('http:'));
  if (isOneCluster && reachable.length > 0) return reachable.map(({ app, origin }) => origin + app.prefix).join();
  const summary = isOneCluster ? `this command cannot reach the app in ${folder} yet` : `several apps run in ${folder}`;
  throw new CommandFailed([summary, ...apps.map(adviceFor)].join('\n'));
}

/** Returns the lines that say how to reach a node that isn't in this project. */
export function adviceForOtherNodes(): readonly string[] {
  return [
    `no app runs in ${projectFolder(process.cwd())}; start it, or name a node with --url or PAXMESH_URL`,
    ...localNodes().map(adviceFor),
  ];
}

function adviceFor({ app, origin, pid }: LocalNode): string {
  if (app === undefined) return `for paxmesh serve (pid ${pid}), add --url ${origin}`;
  return `for the app in ${app.folder} (pid ${pid}), ${stepFor(origin, app)}`;
}

function stepFor(origin: string, { prefix }: LocalApp): string {
  if (prefix === null) return 'add http: true to the options of its node, and restart it';
  if (origin.startsWith('unix:')) return `add --url http://HOST${prefix}, with the address of the proxy for ${origin}`;
  if (origin.startsWith('http:')) return `add --url ${origin}${prefix}`;
  return `add --url https://HOST:${new URL(origin).port || 443}${prefix}, with the name in its certificate`;
}
