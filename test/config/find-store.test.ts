// A node finds its data, or refuses to start.
import assert from 'node:assert/strict';
import { mkdirSync, realpathSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import { configFrom } from '../../src/embed/options.js';
import { loadConfig } from '../../src/node/config/config.js';
import { checkStore, withAppStore } from '../../src/node/config/find-store.js';
import { scratchDirectory } from '../scratch.js';

/** Creates the files in a new directory, and makes `cwd` in it the working directory. */
function machine(cwd: string, ...files: string[]): string {
  const root = realpathSync(scratchDirectory());
  for (const file of files) {
    mkdirSync(dirname(join(root, file)), { recursive: true });
    writeFileSync(join(root, file), '');
  }
  mkdirSync(join(root, cwd), { recursive: true });
  process.chdir(join(root, cwd));
  return root;
}

const SHOP = ['shop/package.json', 'shop/src/app.js'];
const storeOf = (script: string, options = {}) => withAppStore(configFrom(options), script).store;
const serve = (env: Record<string, string>) => () => checkStore(loadConfig({ PAXMESH_NODE: 'a', ...env }));

test("an app's store is beside its package.json, however it is started", () => {
  const root = machine('elsewhere', ...SHOP, 'shop/node_modules/next/package.json', 'shop/node_modules/next/bin.js');
  symlinkSync(join(root, 'shop/src/app.js'), join(root, 'link'));
  for (const script of ['shop/src/app.js', 'shop/src/app', 'shop', 'link', 'shop/node_modules/next/bin.js'])
    assert.equal(storeOf(join(root, script)), `embedded:${root}/shop/.paxmesh/a`, script);
});

test('an existing store in the working directory is used, with or without a package.json', () => {
  const root = machine('data', ...SHOP, 'data/.paxmesh/a/lock');
  for (const script of ['shop/src/app.js', 'app.js'])
    assert.equal(storeOf(join(root, script)), `embedded:${root}/data/.paxmesh/a`);
});

test('an app asks for its store if two places have one, or if it has no project', () => {
  const root = machine('data', ...SHOP, 'data/.paxmesh/a/lock', 'shop/.paxmesh/a/lock', 'nvm/package.json');
  assert.throws(() => storeOf(join(root, 'shop/src/app.js')), /both .*data\/.paxmesh\/a and .*shop\/.paxmesh\/a have/);
  for (const script of [join(root, 'app.js'), join(root, 'nvm/lib/node_modules/tool/bin.js'), 'argument'])
    assert.throws(() => storeOf(script, { node: 'b' }), /no package.json/, script);
});

test('a relative store that only exists in the project is not created again elsewhere', () => {
  const root = machine('elsewhere', ...SHOP, 'shop/data/lock');
  const start = () => storeOf(join(root, 'shop/src/app.js'), { store: 'embedded:data' });
  assert.throws(start, /elsewhere\/data has no store, but .*shop\/data has one/);
  process.chdir(join(root, 'shop'));
  assert.equal(start(), 'embedded:data');
});

test('serve only creates a store where its settings say', () => {
  machine('.', '.paxmesh/old/lock');
  assert.throws(serve({}), /there is no store in .*\.paxmesh\/a; set PAXMESH_STORE/);
  assert.doesNotThrow(serve({ PAXMESH_NODE: 'old' }));
  assert.doesNotThrow(serve({ PAXMESH_NODE: 'old', PAXMESH_STORE: 'embedded:new' }));
});

test('a store under the uncleaned name is not left behind', () => {
  machine('.', 'data\r/lock', '~/data/lock', '.paxmesh/a/lock');
  assert.throws(serve({ PAXMESH_STORE: 'embedded:data\r' }), /means ".*\/data", but .* used ".*\/data\\r"/);
  assert.throws(serve({ PAXMESH_STORE: 'embedded:~/data' }), /used ".*\/~\/data"/);
  assert.throws(serve({ '\ufeffPAXMESH_STORE': 'embedded:data' }), /used ".*\.paxmesh\/a"/);
  assert.doesNotThrow(serve({ PAXMESH_STORE: 'embedded:other\r' }));
});

test('no store is created under a name that was meant for a shell', () => {
  machine('.', '$OLD/lock');
  for (const path of ['$HOME/data', '%APPDATA%/data', '~ada/data', 'data # production', '"data'])
    assert.throws(serve({ PAXMESH_STORE: `embedded:${path}` }), /looks like a mistake/, path);
  assert.doesNotThrow(serve({ PAXMESH_STORE: 'embedded:$OLD' }));
});

test('no store is created under a path for Windows on another system', { skip: process.platform === 'win32' }, () => {
  machine('.');
  for (const path of ['C:\\data\\a', 'd:/data', '.\\data'])
    assert.throws(serve({ PAXMESH_STORE: `embedded:${path}` }), /looks like a mistake/, path);
});
