// Builds another revision of this repository in a directory of its own.
import { execFileSync } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT } from './process.js';

/** This revision cannot be compared with. */
export class NoRevision extends Error {}

export interface Revision {
  readonly commit: string;
  /** Its short hash and first line. */
  readonly title: string;
}

/** Where this branch left main; on main itself the commit before, or the last one if there are changes. */
export function defaultRevision(): string {
  const main = ['origin/main', 'main'].find((name) => ask('rev-parse', '--verify', '--quiet', name) !== null);
  const base = main === undefined ? null : ask('merge-base', 'HEAD', main);
  if (base !== null && base !== ask('rev-parse', 'HEAD')) return base;
  return ask('status', '--porcelain', '--untracked-files=no') === '' ? 'HEAD~1' : 'HEAD';
}

/** Throws NoRevision. */
export function findRevision(name: string): Revision {
  const commit = ask('rev-parse', '--verify', '--quiet', `${name}^{commit}`);
  if (commit === null) throw new NoRevision(`revision ${name} is not in this clone; fetch more of the history`);
  return { commit, title: ask('show', '--no-patch', '--format=%h (%s)', commit) ?? commit };
}

/** Returns the root of the build. Throws NoRevision. */
export function buildRevision({ commit, title }: Revision, directory: string): string {
  const root = join(directory, 'revision');
  mkdirSync(root);
  const archive = execFileSync('git', ['archive', commit], { cwd: ROOT, maxBuffer: 2 ** 30 });
  execFileSync('tar', ['-x', '-C', root], { input: archive });
  try {
    // Our node_modules would link it to our own packages.
    npm(root, 'ci', '--prefer-offline', '--ignore-scripts', '--no-audit', '--no-fund');
    npm(root, 'run', 'build');
  } catch (error) {
    const { stdout = '', stderr = '' } = error as { stdout?: string; stderr?: string };
    const [reason = error] = `${stderr}\n${stdout}`.split('\n').filter((line) => /error/i.test(line));
    throw new NoRevision(`${title} cannot be built here: ${reason}`);
  }
  return root;
}

function npm(cwd: string, ...args: readonly string[]): void {
  execFileSync('npm', ['--silent', ...args], { cwd, encoding: 'utf8', stdio: 'pipe' });
}

/** Returns the output of git, or null when it fails. */
function ask(...args: readonly string[]): string | null {
  try {
    return execFileSync('git', args, { cwd: ROOT, encoding: 'utf8', stdio: ['ignore', 'pipe', 'ignore'] }).trim();
  } catch {
    return null;
  }
}
