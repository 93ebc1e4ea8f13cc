// only in test:all
import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { test } from 'node:test';
import { promisify } from 'node:util';
import { Paxmesh } from '../../packages/client/src/index.js';
import { watched } from '../children.js';
import { eventually } from '../cluster/node-process.js';
import { freePort } from '../free-port.js';
import { runPage } from './run-page.js';

const MAILS = 20;

test('the programs of docs/consumers.md compile strictly and print what it shows, and its mailer survives an outage', (t) =>
  runPage('docs/consumers.md', {
    hasPrograms: true,
    afterwards: async ({ cwd, env }) => {
      const compilerOptions = { strict: true, noEmit: true, skipLibCheck: true, module: 'nodenext', types: ['node'] };
      writeFileSync(join(cwd, 'tsconfig.json'), JSON.stringify({ compilerOptions }));
      await promisify(execFile)(process.execPath, ['node_modules/.bin/tsc'], { cwd, env });

      const port = await freePort();
      const options = { cwd, env: { ...env, MAILER: `http://127.0.0.1:${port}` }, stdio: 'ignore' } as const;
      const mailer = watched(spawn(process.execPath, ['--import', 'tsx', 'mailer.ts'], options));
      const paxmesh = new Paxmesh({ urls: env['PAXMESH_URL'] ?? '' });
      t.after(() => mailer.kill('SIGKILL'));
      await paxmesh.stream('mail/bad').append({ to: 'nobody' });
      for (let at = 0; at < MAILS; at++) await paxmesh.stream(`mail/€${at}`).append({ to: `${at}@example.com` });
      const consumer = paxmesh.consumer('mailer');
      await eventually('every partition has used up its attempts', async () => {
        const { failures = [] } = await consumer.status().catch(() => ({ failures: [] }));
        return failures.length > 0 && failures.every(({ attempts }) => attempts >= 5);
      });

      const sent = new Set<unknown>();
      const server = createServer(async (request, response) => {
        const isBad = (await text(request)).includes('nobody');
        if (request.url === '/send' && !isBad) sent.add(request.headers['idempotency-key']);
        response.writeHead(isBad ? 400 : 200).end();
      });
      t.after(() => server.close().closeAllConnections());
      await once(server.listen(port, '127.0.0.1'), 'listening');
      await consumer.reached(undefined, { timeoutMs: 120_000 });
      const { values } = await paxmesh.stream('failed/mailer').read();
      await paxmesh.close();
      assert.equal(sent.size, MAILS);
      assert.deepEqual(
        values.map(({ value }) => value),
        [{ stream: 'mail/bad', revision: 1, error: 'the mail server returned 400' }],
      );
    },
  }));
