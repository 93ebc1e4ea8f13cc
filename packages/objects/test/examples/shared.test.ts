// Runs the programs with shared objects as their users would.
// only in test:all
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { watched } from '../../../../test/children.js';
import { cleanEnvironment } from '../../../../test/cluster/node-process.js';
import { freePort } from '../../../../test/free-port.js';
import { scratchDirectory } from '../../../../test/scratch.js';

const EXAMPLES = fileURLToPath(new URL('packages/objects/examples/shared/', import.meta.resolve('#package.json')));

class Program implements AsyncDisposable {
  readonly #url: string;
  readonly #child: ReturnType<typeof spawn>;
  output = '';

  constructor(name: string, port: number, folder: string) {
    this.#url = `http://127.0.0.1:${port}`;
    const env = cleanEnvironment({ PORT: String(port) });
    const file = join(EXAMPLES, `${name}.js`);
    this.#child = watched(spawn(process.execPath, [file], { cwd: folder, env, stdio: ['ignore', 'pipe', 'inherit'] }));
    this.#child.stdout?.on('data', (text) => {
      this.output += text;
    });
  }

  static async start(name: string): Promise<Program> {
    const program = new Program(name, await freePort(), scratchDirectory());
    while ((await program.ask('GET', '/none').catch(() => null)) === null) await pause(50);
    return program;
  }

  async ask(method: string, path: string, options: RequestInit = {}): Promise<number> {
    return (await fetch(this.#url + path, { method, ...options })).status;
  }

  async text(path: string, options: RequestInit = {}): Promise<string> {
    return (await fetch(this.#url + path, options)).text();
  }

  /** Returns the first view that fits. */
  async seen<View>(path: string, fits: (view: View) => boolean): Promise<View> {
    const { body } = await fetch(this.#url + path, { headers: { accept: 'text/event-stream' } });
    let text = '';
    for await (const part of body as unknown as AsyncIterable<Uint8Array>) {
      text += Buffer.from(part).toString();
      const views = [...text.matchAll(/^data: (.*)\n\n/gm)].map(([, json = '']) => JSON.parse(json) as View);
      const view = views.find(fits);
      if (view !== undefined) return view;
    }
    throw new Error(`${path} ended: ${text}`);
  }

  async printed(text: string): Promise<void> {
    while (!this.output.includes(text)) await pause(20);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#child.kill('SIGKILL');
    await once(this.#child, 'close');
  }
}

describe('the programs in packages/objects/examples/shared', () => {
  test('poll: everybody has one vote', async () => {
    await using poll = await Program.start('poll');
    for (const vote of ['ada/tea', 'bob/tea', 'ada/water']) assert.equal(await poll.ask('POST', `/votes/${vote}`), 204);
    assert.equal(await poll.ask('POST', '/votes/eve/beer'), 404);
    const counts = await poll.seen<Record<string, number>>('/live/counts', ({ water }) => water === 1);
    assert.deepEqual(counts, { tea: 1, coffee: 0, water: 1 });
  });

  test('coupons: a customer gets one', async () => {
    await using coupons = await Program.start('coupons');
    const ask = (name: string) => coupons.ask('POST', `/coupons/${name}@example.com`);
    const answers = await Promise.all(Array.from({ length: 110 }, (_, at) => ask(`guest${at}`)));
    assert.equal(answers.filter((status) => status === 204).length, 100);
    assert.equal(await ask(`guest${answers.indexOf(204)}`), 204);
    while (coupons.output.split('\n').length <= 100) await pause(20);
    assert.equal(new Set(coupons.output.trim().split('\n')).size, 100);
  });

  test('lobby: four players make a game', async () => {
    await using lobby = await Program.start('lobby');
    for (const name of ['ada', 'bob', 'ada', 'eve']) await lobby.ask('POST', `/players/${name}`);
    assert.deepEqual(await lobby.seen('/live/players', () => true), ['ada', 'bob', 'eve']);
    await lobby.ask('POST', '/players/kim');
    await lobby.printed('a game for ada, bob, eve, kim');
    assert.deepEqual(await lobby.seen('/live/players', () => true), []);
  });

  test('flags: a change is seen at once', async () => {
    await using flags = await Program.start('flags');
    assert.equal(await flags.text('/'), 'the old checkout');
    assert.deepEqual(
      [await flags.ask('PUT', '/flags/newCheckout/on'), await flags.ask('PUT', '/flags/constructor/on')],
      [204, 404],
    );
    assert.equal(await flags.text('/'), 'the new checkout');
    await flags.printed('flags: {"newCheckout":true,"darkMode":false}');
  });

  test('auction: the highest bid wins when the time is up', async () => {
    await using auction = await Program.start('auction');
    await auction.ask('POST', '/items/lamp?seconds=3');
    const bid = (bidder: string, price: number) => auction.ask('POST', `/items/lamp/bids/${bidder}/${price}`);
    assert.deepEqual([await bid('ada', 10), await bid('bob', 9), await bid('bob', 11)], [204, 409, 204]);
    await auction.printed('to bob: lamp is yours for 11');
    assert.equal(await bid('ada', 20), 409);
  });

  test('imports: all addresses are looked up, although some attempts fail', async () => {
    await using imports = await Program.start('imports');
    const body = JSON.stringify(Array.from({ length: 300 }, (_, at) => `street ${at}`));
    const headers = { 'content-type': 'application/json' };
    const { id } = JSON.parse(await imports.text('/imports', { method: 'POST', headers, body }));
    const isDone = ({ done }: { readonly done: number }) => done === 300;
    assert.deepEqual(await imports.seen(`/live/imports/${id}`, isDone), { total: 300, done: 300 });
  });

  test('limits: a key can send a hundred requests a minute', async () => {
    await using limits = await Program.start('limits');
    const headers = { 'x-api-key': 'k1' };
    assert.equal(await limits.ask('GET', '/api/hello', { headers }), 401);
    await limits.ask('PUT', '/keys/k1');
    // Not in the last seconds of a minute.
    while (Date.now() % 60_000 > 40_000) await pause(100);
    const answers = await Promise.all(Array.from({ length: 105 }, () => limits.ask('GET', '/api/hello', { headers })));
    assert.equal(answers.filter((status) => status === 429).length, 5);
  });
});
