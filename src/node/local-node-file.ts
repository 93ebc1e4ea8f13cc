// Saves a node's credential where the commands and clients of its user find it: see packages/client/src/local-nodes.ts.
import * as fs from 'node:fs';
import * as os from 'node:os';
import { join } from 'node:path';
import type { FastifyBaseLogger } from 'fastify';
import {
  type LocalNode,
  localNodeDirectories,
  localNodeFile,
  readLocalNode,
  startOf,
} from '../../packages/client/src/local-nodes.js';
import { isPrivate, readPrivate } from '../../packages/client/src/user-files.js';
import { messageOf } from '../base/message-of.js';

export interface SavedFile {
  readonly path: string;
  remove(): void;
}

/**
 * Must be called after the node has begun to listen, or clients would send its token to another process on that port. If the file can't be
 * saved, this logs that and returns null, because the other members still need the node.
 */
export function saveLocalNode(node: Omit<LocalNode, 'pid' | 'started'>, log: FastifyBaseLogger): SavedFile | null {
  const { pid } = process;
  const failures: string[] = [];
  for (const directory of localNodeDirectories(os)) {
    try {
      const text = `${JSON.stringify({ pid, started: startOf(fs, pid), ...node })}\n`;
      return save(directory, localNodeFile(node.origin), text);
    } catch (error) {
      failures.push(messageOf(error));
    }
  }
  if (node.app !== undefined && node.link === undefined) {
    const detail = `commands need --url and a token for this app, because its address cannot be saved (${failures.join('; ')})`;
    log.info({ note: 'address-not-saved', detail }, detail);
    return null;
  }
  const detail = `nobody can sign in to this node, because its credential cannot be saved (${failures.join('; ')}); set PAXMESH_TOKENS`;
  log.error({ note: 'credential-not-saved', detail }, detail);
  return null;
}

/** Returns the nodes that this user runs on this machine, and that have saved a file. */
export function localNodes(): readonly LocalNode[] {
  return localNodeDirectories(os)
    .filter((directory) => fs.existsSync(directory) && isPrivate(fs.lstatSync(directory)))
    .flatMap((directory) => fs.readdirSync(directory).map((name) => join(directory, name)))
    .flatMap((path) => readLocalNode(fs, path) ?? []);
}

function save(directory: string, name: string, text: string): SavedFile {
  try {
    fs.mkdirSync(directory, { mode: 0o700 });
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error;
  }
  if (!isPrivate(fs.lstatSync(directory))) throw new Error(`other users have access to ${directory}`);
  const path = join(directory, name);
  fs.rmSync(path, { force: true });
  fs.writeFileSync(path, text, { mode: 0o600, flag: 'wx' });
  const remove = (): void => {
    // The next process on this port may already have replaced the file.
    if (readPrivate(fs, path) === text) fs.rmSync(path, { force: true });
  };
  return { path, remove };
}
