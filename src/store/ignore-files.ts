// Keeps data out of git and npm packages. A directory can also have the user's own files, so this only names ours, and only appends.
import { appendFileSync, existsSync, readdirSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';

const HEADING = '# The data of Paxmesh';
const GITIGNORE = '.gitignore';

/** `patterns` are relative to the directory, with `*` and `[…]` as wildcards. Throws if an ignore file can't be written. */
export function ignoreFiles(directory: string, patterns: readonly string[]): void {
  // Otherwise git would take this file, and every clone would seem to have a store.
  const own = isOnlyOurs(directory, patterns) ? [GITIGNORE] : [];
  addMissing(join(directory, GITIGNORE), patterns, own);
  // npm reads .gitignore, unless this file is beside it.
  if (existsSync(join(directory, '.npmignore'))) addMissing(join(directory, '.npmignore'), patterns, []);
}

/** The working directory is the user's, even while it's empty. */
function isOnlyOurs(directory: string, patterns: readonly string[]): boolean {
  const names = patterns.map((pattern) => pattern.replace(/\/.*/, '').replaceAll('.', '\\.').replaceAll('*', '.*'));
  const ours = new RegExp(`^(?:${names.join('|')})$`);
  const isOurs = (name: string): boolean => name === GITIGNORE || ours.test(name);
  return resolve(directory) !== process.cwd() && readdirSync(directory).every(isOurs);
}

function addMissing(path: string, patterns: readonly string[], ifEmpty: readonly string[]): void {
  const text = existsSync(path) ? readFileSync(path, 'utf8') : '';
  const present = new Set(text.split(/\r?\n/));
  const lines = [...(text === '' ? ifEmpty : []), ...patterns].map((pattern) => `/${pattern}`);
  const missing = lines.filter((line) => !present.has(line));
  if (missing.length > 0) appendFileSync(path, `${text === '' ? '' : '\n'}${HEADING}\n${missing.join('\n')}\n`);
}
