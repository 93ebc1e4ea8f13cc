// The programs and clients of other systems, which are not dependencies of this package.
import { spawnSync } from 'node:child_process';

/** A program or a client is not installed. */
export class Missing extends Error {}

export function program(name: string): void {
  if (spawnSync('which', [name]).status !== 0) throw new Missing(`${name} is not installed`);
}

// biome-ignore lint/suspicious/noExplicitAny: the types of a client are only there if it's installed.
export async function client(name: string): Promise<any> {
  try {
    return await import(name);
  } catch {
    throw new Missing(`its client is not installed: npm install --no-save ${name}`);
  }
}
