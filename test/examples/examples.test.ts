// Runs the example programs and checks what they print.
// only in test:all
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { createInterface } from 'node:readline/promises';
import { describe, test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { freePorts } from '../free-port.js';
import { scratchDirectory } from '../scratch.js';
import { runExample } from './run-example.js';

describe('examples', () => {
  test('kv: a node that was killed has what the others have, and each change once', async () => {
    const port = await freePorts(3);
    const folder = scratchDirectory();
    const ids = ['a', 'b', 'c'];
    const start = async (id: string) => {
      const program = fileURLToPath(new URL('../../examples/kv.js', import.meta.url));
      const env = { ...process.env, PORT: String(port) };
      const child = spawn(process.execPath, [program, id, folder], { env, stdio: ['ignore', 'pipe', 'inherit'] });
      for await (const line of createInterface({ input: child.stdout })) if (line === `${id} is ready`) return child;
      throw new Error(`${id} does not start`);
    };
    const children = await Promise.all(ids.map(start));
    const ask = async (id: string, path: string, method = 'GET') => {
      const answer = await fetch(`http://127.0.0.1:${port + ids.indexOf(id)}/kv/${path}`, { method });
      return (await answer.json()) as { readonly version: number; readonly message?: string };
    };
    try {
      const write = (id: string) => Promise.all(['x', 'y', 'x'].map((key) => ask(id, `${key}?value=on`, 'PUT')));
      await Promise.all([write('a'), write('b'), write('c')]);
      const refused = await ask('a', 'x?value=off&version=5', 'PUT');
      assert.equal(refused.message, 'x has version 6');
      const underWay = write('a');
      const killed = children.pop();
      killed?.kill('SIGKILL');
      await Promise.all([underWay, write('b')]);
      children.push(await start('c'));
      await write('c');
      const versions = await Promise.all(
        ids.map(async (id) => [(await ask(id, 'x')).version, (await ask(id, 'y')).version]),
      );
      assert.deepEqual(versions, [
        [12, 6],
        [12, 6],
        [12, 6],
      ]);
    } finally {
      for (const child of children) child.kill('SIGKILL');
    }
  });

  test('visits: checkpoints come from the shadow, and a start finds what it wrote', async () => {
    const lines = await runExample('visits', [], await freePorts(1));
    assert.deepEqual(
      lines.map((line) => line.replace(/instance \d+/, 'instance N')),
      [
        '1000 visits, checkpoint through instance N from the shadow',
        '2000 visits, checkpoint through instance N from the shadow',
        'after a restart: 20 visits of /page-7',
      ],
    );
  });
});
