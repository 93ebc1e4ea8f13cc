import assert from 'node:assert/strict';
import { Random } from '../../src/core/random.js';
import { eventually, type NodeProcess, pause } from '../cluster/node-process.js';
import { type Run, scenario } from './scenario.js';
import { startWithSmallStores } from './small-store.js';

/** A node that starts on a busy machine may take long. */
const TIMEOUT_MS = 10 * 60_000;

export const full = scenario({
  summary: 'fills the stores of a cluster again and again',
  description: `Gives each node a small store, writes keys until the cluster is full, kills a node, deletes most keys, and begins again. In between,
it overwrites a few keys, which must never fill the store. Each key must have the value that was acknowledged last. A store is a
tmpfs of 100 MB, which needs root, or a Redis server with a maxmemory of 24 MB.`,
  defaults: { seed: 1, minutes: 5, store: 'embedded', servers: 3, megabytes: undefined, valueKb: 100 },
  async run({ seed, store: kind, servers, megabytes = kind === 'redis' ? 24 : 100, valueKb }, run) {
    const cluster = await startWithSmallStores(run, { kind, nodes: servers, megabytes });
    const trial = new Trial(run, cluster.nodes, new Random(seed), valueKb * 1000);
    for (const _ of run.rounds()) await trial.round();
  },
});

class Trial {
  readonly #run: Run;
  readonly #nodes: readonly NodeProcess[];
  readonly #random: Random;
  readonly #valueBytesMax: number;
  /** The acknowledged value of each key; several where the outcome of a write is unknown. null: no value. */
  readonly #expected = new Map<string, Set<string | null>>();
  #longestRefusalMs = 0;

  constructor(run: Run, nodes: readonly NodeProcess[], random: Random, valueBytesMax: number) {
    this.#run = run;
    this.#nodes = nodes;
    this.#random = random;
    this.#valueBytesMax = valueBytesMax;
  }

  async round(): Promise<void> {
    this.#run.fault('full stores');
    const end = performance.now() + 60_000;
    for (let key = 0, refusals = 0; refusals < 5 && performance.now() < end; key++) {
      const isTaken = await this.#put(`fill/${key}`);
      refusals = isTaken ? 0 : refusals + 1;
      if (!isTaken) await pause(200);
    }
    const killed = this.#any;
    this.#run.fault('kill', `kill of ${killed.id}`);
    await killed.kill();
    killed.start();
    await eventually('the killed node answers', () => answers(killed), TIMEOUT_MS);
    for (const key of this.#expected.keys()) {
      if (this.#random.below(10) > 0) await eventually(`${key} can be deleted`, () => this.#write('DELETE', key, null));
    }
    // The state is small now, and so it stays.
    for (let count = 0; count < 100; count++) {
      const from = performance.now();
      await eventually(
        'there is space again',
        async () => (await this.#put(`hot/${count % 3}`)) || pause(100).then(() => false),
      );
      this.#longestRefusalMs = Math.max(this.#longestRefusalMs, Math.round(performance.now() - from));
    }
    this.#run.note('longest wait for space', `${this.#longestRefusalMs} ms`);
    for (const node of this.#nodes) for (const [key, values] of this.#expected) await check(node, key, values);
  }

  get #any(): NodeProcess {
    return this.#nodes[this.#random.below(this.#nodes.length)] as NodeProcess;
  }

  #put(key: string): Promise<boolean> {
    const bytes = Math.max(1, Math.floor(this.#valueBytesMax * this.#random.next() ** 2));
    return this.#write('PUT', key, `${key} ${this.#random.next()} `.padEnd(bytes, 'x'));
  }

  /** Returns whether the write was acknowledged. Only a full store may refuse it. */
  async #write(method: 'PUT' | 'DELETE', key: string, value: string | null): Promise<boolean> {
    const request = { method, headers: { 'content-type': 'text/plain' }, body: value };
    const answer = await fetch(`${this.#any.url}/v1/groups/main/kv/${key}`, request).catch(() => null);
    const text = (await answer?.text().catch(() => null)) ?? '{"outcome":"unknown"}';
    if (answer?.ok === true || answer?.status === 404) {
      this.#expected.set(key, new Set([value]));
      this.#run.count({ acknowledged: 1 });
      return true;
    }
    const { outcome } = JSON.parse(text) as { outcome: string };
    this.#run.count({ [outcome === 'none' ? 'refused' : 'unknown']: 1 });
    if (outcome !== 'none') this.#expected.set(key, new Set(this.#expected.get(key) ?? [null]).add(value));
    return false;
  }
}

async function check(node: NodeProcess, key: string, values: ReadonlySet<string | null>): Promise<void> {
  await eventually(`${key} can be read on ${node.id}`, async () => {
    const answer = await fetch(`${node.url}/v1/groups/main/kv/${key}`).catch(() => null);
    const text = (await answer?.text().catch(() => null)) ?? null;
    if (text === null || (answer?.ok !== true && answer?.status !== 404)) return false;
    assert.ok(values.has(answer.ok ? text : null), `${key} on ${node.id} has another value: ${text.slice(0, 60)}`);
    return true;
  });
}

async function answers({ url }: NodeProcess): Promise<boolean> {
  return (await fetch(`${url}/livez`).catch(() => null))?.ok === true;
}
