// Kills the servers that write answers, and reads the answers from others and from a page.
// only in test:all, for a minute
// needs: chromium
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { test } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { cleanEnvironment } from '../../../../test/cluster/node-process.js';
import { LOST, openBrowser, openTab } from '../../../../test/dashboard/browser.js';
import { freePorts } from '../../../../test/free-port.js';
import { scratchDirectory } from '../../../../test/scratch.js';

const EXAMPLE = fileURLToPath(new URL('packages/objects/examples/answer/', import.meta.resolve('#package.json')));
const QUESTION = 'Can you lose your place?';
const KILLS = 5;
// The model must be the made-up one.
delete process.env['OPENAI_API_KEY'];

interface Answer {
  readonly words: readonly { readonly word: string }[];
  readonly writer: { readonly node: string; readonly pid: number } | null;
}

test('an answer is whole although its servers are killed in the middle of a sentence', async (t) => {
  const folder = scratchDirectory();
  const port = await freePorts(4);
  const env = cleanEnvironment({ PORT: String(port) });
  const program = spawn(process.execPath, [join(EXAMPLE, 'start.js')], { cwd: folder, env, stdio: 'ignore' });
  // It stops its servers, so it must not be killed.
  const stop = () => program.kill();
  process.once('exit', stop);
  t.after(async () => {
    stop();
    await once(program, 'exit');
    process.off('exit', stop);
  });

  const { restOf } = await import(join(EXAMPLE, 'model.js'));
  let whole = '';
  for await (const word of restOf(QUESTION, '')) whole += word;

  /** Returns the answer from one of these servers. Tries them in turn until one responds. */
  const read = async (id: string, nodes: readonly string[]): Promise<Answer> => {
    for (let tries = 0; ; tries++) {
      const place = 'abc'.indexOf(nodes[tries % nodes.length] as string);
      const leave = new AbortController();
      try {
        const headers = { accept: 'text/event-stream' };
        const url = `http://127.0.0.1:${port + 1 + place}/live/answers/${id}`;
        const { body } = await fetch(url, { headers, signal: leave.signal });
        let text = '';
        for await (const part of body as unknown as AsyncIterable<Uint8Array>) {
          text += Buffer.from(part).toString();
          const [, json] = /^data: (\{.*)\n\n/m.exec(text) ?? [];
          if (json !== undefined) return JSON.parse(json);
        }
      } catch {
        // That server was killed.
      } finally {
        leave.abort();
      }
      await pause(20);
    }
  };

  const browser = await openBrowser();
  t.after(() => browser.close());
  const { page, close } = await openTab(browser, `http://127.0.0.1:${port}`, LOST);
  const killed = new Set<number>();
  while (killed.size < KILLS) {
    const former = page.url();
    await page.locator('input').fill(QUESTION);
    await page.locator('input').press('Enter');
    await page.waitForURL((url) => url.href !== former);
    const id = new URL(page.url()).hash.slice(1);
    let writer = 'a';
    for (let isDone = false; !isDone; ) {
      await pause(Math.random() * 3000);
      const answer = await read(
        id,
        ['a', 'b', 'c'].filter((node) => node !== writer),
      );
      const text = answer.words.map(({ word }) => word).join('');
      assert.ok(whole.startsWith(text), text);
      isDone = text === whole && answer.writer === null;
      if (answer.writer === null) continue;
      const { node, pid } = answer.writer;
      writer = node;
      if (killed.has(pid) || killed.size === KILLS) continue;
      process.kill(pid, 'SIGKILL');
      killed.add(pid);
    }
    await page.locator('body:not(.writing)').waitFor();
    assert.equal(await page.locator('#text').textContent(), whole);
  }
  await close();
});
