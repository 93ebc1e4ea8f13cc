// Decides where a node's files are. A node that looks in the wrong place finds nothing, founds an empty cluster, and hands out its
// invoice numbers and locks a second time. The directory therefore doesn't depend on how the process was started, and if there
// are two candidates, the node refuses to start.
import { existsSync, readdirSync, realpathSync } from 'node:fs';
import { dirname, isAbsolute, join, resolve, sep } from 'node:path';
import { directoryOf } from '../../store/open-store.js';
import type { Config } from './config.js';
import { DEFAULT_DATA, refuseDevData } from './default-data.js';
import { ConfigError } from './parsers.js';

/** What was meant for a shell: a variable, another user's home, a quote, a comment or a line end. */
const UNEXPANDED = /\$[\w{(]|%\w+%|^~|["“”]|^'|'$|\s#|\p{Cc}/u;
/** Outside Windows, such a path is the name of one folder in the working directory, which a container loses. */
const WINDOWS_PATH = /^[a-z]:[\\/]|\\/i;

/** For `paxmesh serve` and `restore`, which only create a store where the settings say. Throws ConfigError. */
export function checkStore(config: Config): void {
  const { store, node, storeSetting } = config;
  const directory = directoryOf(store);
  const uncleaned = directoryOf(storeSetting.uncleaned ?? `embedded:${join(DEFAULT_DATA, node)}`);
  if (uncleaned !== null && uncleaned !== directory && hasFiles(uncleaned)) {
    throw new ConfigError(
      `PAXMESH_STORE means ${directory === null ? 'another store' : JSON.stringify(directory)}, but an earlier start has used ${JSON.stringify(uncleaned)}; ` +
        'move that directory to the place that you mean, or elsewhere if you no longer need its data',
    );
  }
  if (directory === null || hasFiles(directory)) return;
  if (!storeSetting.isSet) {
    if (existsSync(directory)) return;
    throw new ConfigError(
      `there is no store in ${directory}; set PAXMESH_STORE=embedded:DIR to the directory of this node's data, or to a new one if it has none yet`,
    );
  }
  const path = store.slice('embedded:'.length);
  const [found] = UNEXPANDED.exec(path) ?? (sep === '/' ? WINDOWS_PATH.exec(path) : null) ?? [];
  if (found === undefined) return;
  throw new ConfigError(
    `PAXMESH_STORE would create ${JSON.stringify(directory)}, whose ${JSON.stringify(found)} looks like a mistake; write the plain path`,
  );
}

/** Returns the settings of an app with the place of its store. `script` is the file that Node.js runs. Throws ConfigError. */
export function withAppStore(config: Config, script = entryScript()): Config {
  const { isSet } = config.storeSetting;
  if (isSet) checkStore(config);
  const path = config.store.slice('embedded:'.length);
  const here = directoryOf(config.store);
  if (here === null || isAbsolute(path)) return config;
  const project = script === undefined ? null : projectOf(script);
  const beside = project === null ? null : resolve(project, path);
  const isHere = existsSync(here);
  const isElsewhere = beside !== null && hasFiles(beside) && !(isHere && realpathSync(here) === realpathSync(beside));
  const advice = 'set PAXMESH_STORE to the absolute path of the right one, after embedded:';
  if (isSet) {
    if (isElsewhere && !isHere) throw new ConfigError(`${here} has no store, but ${beside} has one; ${advice}`);
    return config;
  }
  if (isElsewhere && hasFiles(here)) throw new ConfigError(`both ${here} and ${beside} have a store; ${advice}`);
  const directory = isHere && !isElsewhere ? here : beside;
  if (directory === null) {
    throw new ConfigError(
      `there is no store in ${here}, and no package.json above this app's script to keep one beside; set PAXMESH_STORE to embedded:DIR`,
    );
  }
  refuseDevData(dirname(directory));
  return Object.freeze({ ...config, store: `embedded:${directory}` });
}

/** Returns the folder of the project that a script or a folder belongs to, or else the working directory. */
export function projectFolder(path = entryScript()): string {
  return (path === undefined ? null : projectOf(path)) ?? process.cwd();
}

/** PM2 runs its own script, which then loads the app's. */
function entryScript(): string | undefined {
  const [, script] = process.argv;
  return script?.endsWith('ProcessContainerFork.js') ? process.env['pm_exec_path'] : script;
}

/** Returns the folder of the nearest package.json above the script, outside node_modules, or null. */
function projectOf(script: string): string | null {
  // With `node -e`, this is only an argument.
  if (!isAbsolute(script)) return null;
  // `node app` leaves out the extension.
  const file = existsSync(script) ? realpathSync(script) : script;
  const isProject = (folder: string): boolean => existsSync(join(folder, 'package.json'));
  const [above = '', ...installed] = file.split(`${sep}node_modules${sep}`);
  // Anything higher up is no project of a globally installed program. For example, nvm has a package.json of its own.
  if (installed.length > 0) return isProject(above + sep) ? resolve(above + sep) : null;
  // `node .` names the folder itself.
  for (let folder = file; ; folder = dirname(folder)) {
    if (isProject(folder)) return folder;
    if (folder === dirname(folder)) return null;
  }
}

/** A directory that can't be read counts too, so that opening it reports why. */
function hasFiles(directory: string): boolean {
  try {
    return readdirSync(directory).length > 0;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EACCES';
  }
}
