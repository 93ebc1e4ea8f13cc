// Gives dist/packages its own node_modules, in which the name of each package leads to its compiled modules. Otherwise the modules
// of a package would import the bundle of `paxmesh`, and a process would have two copies of each class.
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';

const dist = join(import.meta.dirname, '..');
const root = join(dist, '..');
const packages = join(dist, 'packages');

// Without a package.json of its own, the folder would be a part of `paxmesh`, whose exports come before any node_modules.
write(join(packages, 'package.json'), JSON.stringify({ type: 'module' }));
for (const folder of ['.', ...readdirSync(join(root, 'packages')).map((name) => `packages/${name}`)]) link(folder);

function link(folder: string): void {
  const { name, exports } = JSON.parse(readFileSync(join(root, folder, 'package.json'), 'utf8'));
  const linked = join(packages, 'node_modules', name);
  const files = Object.keys(exports).map((entry) => [entry, entry === '.' ? './index.js' : `${entry}.js`] as const);
  write(join(linked, 'package.json'), JSON.stringify({ name, type: 'module', exports: Object.fromEntries(files) }));
  for (const [entry, file] of files) {
    const module = join(dist, folder, 'src', entry === './core' ? 'core/index.js' : file);
    write(join(linked, file), `export * from '${relative(linked, module).replaceAll('\\', '/')}';`);
  }
}

function write(file: string, line: string): void {
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, `${line}\n`);
}
