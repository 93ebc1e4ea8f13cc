// Rehearses a release with `npm run release:rehearse`.
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { cpSync, existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { fail, parseOptions, print, works } from '../../scripts/program.js';
import { VERSION } from '../../src/node/version.js';
import { watched } from '../children.js';
import { eventually } from '../cluster/node-process.js';
import { freePort } from '../free-port.js';

const USAGE = `usage: npm run release:rehearse -- [--version VERSION] [--nodejs 20,22,24]

Releases a copy of this checkout to a temporary registry on this machine, with the commands of a real release. Then installs the
packages into an empty folder, and runs the first page of the README and an app with each package. Nothing is sent to npm.

  --version  the version to release (default ${VERSION})
  --nodejs   installs these versions of Node.js from conda-forge, which needs micromamba, and tries each (default: this one)`;

/** The last one that runs in Node.js 20. */
const VERDACCIO = 'verdaccio@6.8';
const ROOT = fileURLToPath(new URL('.', import.meta.resolve('#package.json')));

const values = parseOptions(USAGE, { version: { type: 'string', default: VERSION }, nodejs: { type: 'string' } });
if (values.nodejs !== undefined && !works('micromamba'))
  fail('--nodejs needs micromamba; install it, or omit the option');

const directory = mkdtempSync(join(tmpdir(), 'paxmesh-rehearsal-'));
const checkout = join(directory, 'checkout');
const registry = `http://127.0.0.1:${await freePort()}`;
// Its own cache, because every rehearsal publishes other bytes under the same version.
const rehearsal = {
  npm_config_registry: registry,
  npm_config_userconfig: join(directory, 'npmrc'),
  npm_config_cache: join(directory, 'cache'),
};

await startRegistry();
copyCheckout();
run(checkout, 'npm', ['ci', '--prefer-offline']);
run(checkout, 'npm', ['run', '--silent', 'release', '--', values.version]);
run(checkout, 'npm', ['run', '--silent', 'release', '--', 'publish', '--registry', registry], rehearsal);
for (const node of values.nodejs?.split(',').map(installNode) ?? [process.execPath]) {
  const PATH = `${dirname(node)}${delimiter}${process.env['PATH']}`;
  const args = ['--test-reporter=spec', join(import.meta.dirname, 'installed.js'), checkout];
  run(mkdtempSync(join(directory, 'project-')), node, args, { ...rehearsal, PATH });
}
rmSync(directory, { recursive: true });
print(`\nthe rehearsal of ${values.version} passed`);
process.exit(0);

async function startRegistry(): Promise<void> {
  // Our names never come from npm, where an earlier release may have the same version.
  const ours = { access: '$all', publish: '$all' };
  const config = {
    storage: join(directory, 'storage'),
    max_body_size: '100mb',
    uplinks: { npm: { url: execFileSync('npm', ['config', 'get', 'registry'], { encoding: 'utf8' }).trim() } },
    packages: { paxmesh: ours, '@paxmesh/*': ours, '**': { access: '$all', proxy: 'npm' } },
    log: { type: 'stdout', level: 'error' },
  };
  writeFileSync(join(directory, 'verdaccio.yaml'), JSON.stringify(config));
  writeFileSync(
    rehearsal.npm_config_userconfig,
    `${registry.replace('http:', '')}/:_authToken=any\naudit=false\nfund=false\n`,
  );
  run(directory, 'npm', ['install', '--prefix', 'tools', '--prefer-offline', '--ignore-scripts', VERDACCIO]);
  const args = ['tools/node_modules/verdaccio/bin/verdaccio', '--config', 'verdaccio.yaml', '--listen', registry];
  watched(spawn(process.execPath, args, { cwd: directory, stdio: 'inherit' }));
  await eventually('the registry answers', async () => (await fetch(`${registry}/-/ping`).catch(() => null)) !== null);
}

/** Copies what a clone would have if all changes were committed. */
function copyCheckout(): void {
  const args = ['ls-files', '-z', '--cached', '--others', '--exclude-standard'];
  for (const file of execFileSync('git', args, { cwd: ROOT, encoding: 'utf8' }).split('\0')) {
    if (file !== '' && existsSync(join(ROOT, file))) cpSync(join(ROOT, file), join(checkout, file));
  }
  run(checkout, 'git', ['init', '--quiet']);
  run(checkout, 'git', ['remote', 'add', 'origin', 'git@git.example:paxmesh/paxmesh.git']);
}

function installNode(version: string): string {
  const prefix = join(directory, `nodejs-${version}`);
  run(directory, 'micromamba', ['create', '--quiet', '--yes', '-p', prefix, '-c', 'conda-forge', `nodejs=${version}`]);
  return join(prefix, 'bin', 'node');
}

function run(cwd: string, program: string, args: readonly string[], env: NodeJS.ProcessEnv = {}): void {
  print(`\n$ ${program} ${args.join(' ')}`);
  const { status } = spawnSync(program, args, { cwd, env: { ...process.env, ...env }, stdio: 'inherit' });
  if (status !== 0) fail(`\nthat command failed; its files are in ${directory}`);
}
