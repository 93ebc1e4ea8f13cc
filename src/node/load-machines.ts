// `serve --machines FILE`: state machines of the user, exported by a module.
import { existsSync } from 'node:fs';
import { register } from 'node:module';
import { resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { messageOf } from '../base/message-of.js';
import { ConfigError } from './config/parsers.js';
import { type AppMachinesOf, type MachinesOption, machinesOf } from './machines.js';

/** `paxmesh` is this program in that file, wherever the file is. */
const OWN_PACKAGE = `export const resolve = (name, context, next) =>
  next(name, /^paxmesh(\\/|$)/.test(name) ? { ...context, parentURL: ${JSON.stringify(import.meta.url)} } : context)`;

/** The wait for a top-level `await` that never ends. */
const LOAD_MS = 10_000;

/** Throws ConfigError. */
export async function loadMachines(
  file: string,
  groups: readonly string[],
  withinMs = LOAD_MS,
): Promise<AppMachinesOf> {
  register(`data:text/javascript,${encodeURIComponent(OWN_PACKAGE)}`);
  // Node.js ends the process with status 0 when nothing but the import is left, and the timer prevents that.
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<never>((_, reject) => {
    const reason = `it did not finish loading within ${withinMs / 1000} seconds; check its top-level await`;
    timer = setTimeout(() => reject(new Error(reason)), withinMs);
  });
  try {
    if (!existsSync(file)) throw new Error('there is no such file');
    const loaded: object = await Promise.race([import(pathToFileURL(resolve(file)).href), late]);
    const exported = Object.values(loaded).flat();
    if (exported.length === 0) throw new Error('it exports no machine');
    return machinesOf(groups, [...new Set(exported)] as MachinesOption);
  } catch (error) {
    let reason = messageOf(error);
    if ((error as NodeJS.ErrnoException).code === 'ERR_UNKNOWN_FILE_EXTENSION') {
      reason = `Node.js ${process.version} cannot read this type of file; compile it to JavaScript, or use Node.js 24 for TypeScript`;
    }
    // Only Node.js itself knows the line.
    if (error instanceof SyntaxError) reason += `; run node ${file} to see where`;
    throw new ConfigError(`PAXMESH_MACHINES ${file}: ${reason.replace('paxmesh: machines: ', '')}`, { cause: error });
  } finally {
    clearTimeout(timer);
  }
}
