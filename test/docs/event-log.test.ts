// only in test:all
// needs: sqlite3
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { test } from 'node:test';
import Database from 'libsql';
import { Paxmesh } from '../../packages/client/src/index.js';
import { watched } from '../children.js';
import { runPage } from './run-page.js';

const ACCOUNTS = 7;
const EVENTS = 300;

test('the programs of docs/event-log.md print what it shows, and its projection survives kill -9', () =>
  runPage('docs/event-log.md', {
    hasPrograms: true,
    afterwards: async ({ cwd, env }) => {
      const paxmesh = new Paxmesh({ urls: env['PAXMESH_URL'] ?? '', group: 'bank' });
      for (let at = 0; at < EVENTS; at++) await paxmesh.stream(`account/${at % ACCOUNTS}`).append({ amount: 1 });
      await paxmesh.stream('account/last').append({ amount: 0 });
      await paxmesh.close();
      // Each copy is killed in the middle of its work, as soon as it has printed 30 lines.
      for (let text = ''; !text.includes('account/last'); ) {
        const child = watched(
          spawn(process.execPath, ['project.js'], { cwd, env, stdio: ['ignore', 'pipe', 'inherit'] }),
        );
        const ended = once(child, 'close');
        text = '';
        child.stdout.on('data', (piece) => {
          text += piece;
          if (text.split('\n').length > 30 || text.includes('account/last')) child.kill('SIGKILL');
        });
        assert.deepEqual(await ended, [null, 'SIGKILL']);
        // The kill may come between the last commit and its line, so the next copy needs something to print.
        const writer = new Paxmesh({ urls: env['PAXMESH_URL'] ?? '', group: 'bank' });
        await writer.stream('account/last').append({ amount: 0 });
        await writer.close();
      }
      const db = new Database(join(cwd, 'bank.db'));
      const [{ total }] = db.prepare('select sum(balance) as total from balances').all() as [{ total: number }];
      db.close();
      assert.equal(total, 50 + EVENTS);
    },
  }));
