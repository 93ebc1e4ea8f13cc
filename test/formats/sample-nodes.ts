// Runs real nodes that write or open a sample.
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { cleanEnvironment } from '../cluster/node-process.js';
import { ADMIN_TOKEN } from './answers.js';

/** The settings of every node. Idempotency keys belong to the name of a token, and a store in Redis knows its secret. */
export const SAMPLE_ENV = {
  PAXMESH_TOKENS: `ops:admin:${ADMIN_TOKEN}`,
  PAXMESH_CLUSTER_SECRET: 'the-secret-of-all-samples',
};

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
  const env = cleanEnvironment({ PAXMESH_TOKEN: ADMIN_TOKEN });
  return (await promisify(execFile)(process.execPath, args, { env })).stdout;
}
