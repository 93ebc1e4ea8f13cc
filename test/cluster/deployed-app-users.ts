// Requests to the machines of deployed-app.ts.
import assert from 'node:assert/strict';
import { eventually, type NodeProcess } from './node-process.js';

/** Sends one request, without the retries of the client. */
export async function call<Answer>({ url }: NodeProcess, line: string, body?: unknown, headers = {}): Promise<Answer> {
  const [method = '', path] = line.split(' ');
  const sent = body === undefined ? null : typeof body === 'string' ? body : JSON.stringify(body);
  const type = sent === null ? {} : { 'content-type': 'application/json' };
  const answer = await fetch(`${url}/v1/groups${path}`, { method, body: sent, headers: { ...type, ...headers } });
  const text = await answer.text();
  assert.ok(answer.ok, `${line}: ${text}`);
  return answer.headers.get('content-type')?.includes('ndjson')
    ? (text
        .trim()
        .split('\n')
        .map((each) => JSON.parse(each)) as Answer)
    : JSON.parse(text);
}

export async function propose(node: NodeProcess, machine: string, command: object, group = 'main'): Promise<number> {
  return (await call<{ result: number }>(node, `POST /${group}/proposals`, command, { 'paxmesh-machine': machine }))
    .result;
}

export function read(node: NodeProcess, machine: string, query: unknown, more = ''): Promise<number> {
  return call(node, `GET /main/machines/${machine}?query=${encodeURIComponent(JSON.stringify(query))}${more}`);
}

/** Counts what was acknowledged, and checks each answer against that. */
export class Users {
  #sold = 0;
  #gifts = 0;
  #likes = 0;

  async useOld(nodes: readonly NodeProcess[]): Promise<void> {
    for (const node of nodes) {
      assert.equal(await propose(node, 'shop', { type: 'buy' }), ++this.#sold);
      assert.equal(await read(node, 'shop', { type: 'sold' }), this.#sold);
    }
  }

  async useNew(nodes: readonly NodeProcess[]): Promise<void> {
    await this.useOld(nodes);
    for (const node of nodes) {
      assert.equal(await read(node, 'likes', null), this.#likes);
      const waiting = read(node, 'likes', this.#likes + 1, '&waitMs=30000');
      assert.equal(await propose(node, 'likes', {}), ++this.#likes);
      assert.equal(await read(node, 'likes', null, '&read=local'), this.#likes);
      assert.equal(await waiting, this.#likes);
      await propose(node, 'shop', { type: 'wrap', id: String(++this.#gifts) });
      await eventually(
        'the timer has fired',
        async () => (await read(node, 'shop', { type: 'gifts' })) === this.#gifts,
      );
      await this.#readTogether(node);
    }
  }

  async #readTogether(node: NodeProcess): Promise<void> {
    await call(node, 'PUT /main/kv/likes', this.#likes);
    const reads = [
      { key: 'likes' },
      { machine: 'likes' },
      { machine: 'shop', question: { type: 'gifts' } },
      { machine: 'lost' },
    ];
    const lines = reads.map((each) => JSON.stringify(each)).join('\n');
    const answers = await call<{ value?: number; code?: string; detail?: string }[]>(node, 'POST /main/reads', lines, {
      'content-type': 'application/x-ndjson',
    });
    // On a busy machine, the first reads can use up the time of the request, and the answer says to ask again.
    if (answers.some(({ detail }) => detail?.startsWith('the reads before this one took too long')))
      return this.#readTogether(node);
    assert.deepEqual(
      answers.map(({ value, code }) => value ?? code),
      [this.#likes, this.#likes, this.#gifts, 'unknown-machine'],
    );
  }
}
