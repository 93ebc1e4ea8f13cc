// only in test:all
// needs: sqlite3
import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { promisify } from 'node:util';
import Database from 'libsql';
import { Paxmesh } from '../../packages/client/src/index.js';
import { watched } from '../children.js';
import { runPage } from './run-page.js';

const ACCOUNTS = 7;
const EVENTS = 300;

test('the programs of docs/event-log.md compile strictly and print what it shows, and its projection survives kill -9', () =>
  runPage('docs/event-log.md', {
    hasPrograms: true,
    afterwards: async ({ cwd, env }) => {
      const run = async (...args: string[]) => (await promisify(execFile)(process.execPath, args, { cwd, env })).stdout;
      const compilerOptions = { strict: true, noEmit: true, skipLibCheck: true, module: 'nodenext', types: ['node'] };
      writeFileSync(join(cwd, 'tsconfig.json'), JSON.stringify({ compilerOptions }));
      await run('node_modules/.bin/tsc');

      const address = join(import.meta.dirname, '../../docs/recipes/address.js');
      assert.equal(await run(address, 'ada', 'London'), 'London\n');
      rmSync(join(cwd, 'ada.key'));
      assert.equal(await run(address, 'ada'), '(erased)\n');

      const paxmesh = new Paxmesh({ urls: env['PAXMESH_URL'] ?? '' });
      assert.equal(await paxmesh.kv.get('balance/account/ada'), 25);
      await paxmesh.stream('account/bob').delete();
      for (let at = 0; at < EVENTS; at++) await paxmesh.stream(`account/${at % ACCOUNTS}`).append({ amount: 1 });
      await paxmesh.stream('account/last').append({ amount: 0 });
      await paxmesh.close();
      // Each copy is killed in the middle of its work, as soon as it has printed 30 lines.
      for (let text = ''; !text.includes('account/last'); ) {
        const child = watched(
          spawn(process.execPath, ['--import', 'tsx', 'project.ts'], {
            cwd,
            env,
            stdio: ['ignore', 'pipe', 'inherit'],
          }),
        );
        const ended = once(child, 'close');
        text = '';
        child.stdout.on('data', (piece) => {
          text += piece;
          if (text.split('\n').length > 30 || text.includes('account/last')) child.kill('SIGKILL');
        });
        assert.deepEqual(await ended, [null, 'SIGKILL']);
        // The kill may come between the last commit and its line, so the next copy needs something to print.
        const writer = new Paxmesh({ urls: env['PAXMESH_URL'] ?? '' });
        await writer.stream('account/last').append({ amount: 0 });
        await writer.close();
      }
      const db = new Database(join(cwd, 'bank.db'));
      const [{ total }] = db.prepare('select sum(balance) as total from balances').all() as [{ total: number }];
      db.close();
      assert.equal(total, 25 + EVENTS);
    },
  }));
