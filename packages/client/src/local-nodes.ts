// Each node without tokens saves a credential in a file that only its user can read, as Jupyter does, because other users of the
// machine can reach 127.0.0.1 too. This reads those files, and src/node/local-node-file.ts writes them. Every app saves one, so that
// commands in its folder find it.
import { type FileSystem, homeOfUser, type OperatingSystem, readPrivate, userId } from './user-files.js';

export interface LocalNode {
  readonly pid: number;
  /** See `startOf`. */
  readonly started?: string | undefined;
  /** Such as `http://127.0.0.1:7001`, or `unix:PATH`. */
  readonly origin: string;
  /** An admin token that only this process accepts. */
  readonly token?: string | undefined;
  /** Opens the dashboard with admin rights. */
  readonly link?: string | undefined;
  readonly app?: LocalApp | undefined;
}

/** The app that a node is embedded in. */
export interface LocalApp {
  /** The folder of its package.json, or else its working directory. */
  readonly folder: string;
  /** The same text for all apps that were started as members of one cluster. */
  readonly cluster: string;
  /** The path in front of `/v1`, or null if the app doesn't serve the HTTP API. */
  readonly prefix: string | null;
}

const { process } = globalThis as { readonly process?: { kill(pid: number, signal: 0): void } };

/** The position of `starttime` in proc_pid_stat(5), counted from `state`. */
const START_FIELD = 19;

/** Returns the directories for the files, with the preferred one first. The last is for users without a home. */
export function localNodeDirectories(os: OperatingSystem): readonly string[] {
  const home = homeOfUser(os);
  return [...(home === null ? [] : [`${home}/.paxmesh-nodes`]), `${os.tmpdir()}/paxmesh-nodes-${userId() ?? 'user'}`];
}

export function localNodeFile(origin: string): string {
  return `${origin.replace(/[^\w.]+/g, '-')}.json`;
}

/**
 * Returns when a process has started, which tells it from a later one with the same id, because a killed node leaves its file behind.
 * Undefined outside Linux, and if the process has ended, even if its parent hasn't noticed yet.
 */
export function startOf(fs: FileSystem, pid: number): string | undefined {
  const path = `/proc/${pid}/stat`;
  if (fs.lstatSync(path, { throwIfNoEntry: false }) === undefined) return undefined;
  const text = fs.readFileSync(path, 'utf8');
  // These follow the program's name, which can contain anything.
  const fields = text.slice(text.lastIndexOf(') ') + 2).split(' ');
  return fields[0] === 'Z' ? undefined : fields[START_FIELD];
}

/** Returns null unless the node still runs, because afterward anybody can listen on its port. */
export function readLocalNode(fs: FileSystem, path: string): LocalNode | null {
  const text = readPrivate(fs, path);
  if (text === null) return null;
  try {
    const node = JSON.parse(text) as LocalNode;
    // Sends no signal, but throws unless this user has a process with that id.
    process?.kill(node.pid, 0);
    return node.started === undefined || node.started === startOf(fs, node.pid) ? node : null;
  } catch {
    // The node has ended, or hasn't finished writing the file.
    return null;
  }
}
