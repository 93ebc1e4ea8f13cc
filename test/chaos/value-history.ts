// Writes plain values and values of streams to one group, remembers the answers, and compares them with what a node returns.
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import type { Random } from '../../src/core/random.js';
import { lostAnswer } from '../cluster/load.js';

const STREAMS = ['s1', 's2', 's3'];
const TIMEOUT_MS = 3000;
/** A machine with other work can stall a node for minutes. */
const ANSWER_MS = 240_000;

interface LogPosition {
  readonly instanceId: number;
  readonly index: number;
  readonly revision?: number;
}

interface Acknowledged extends LogPosition {
  readonly digest: string;
  readonly stream: string | undefined;
  isCompared: boolean;
}

interface Shown extends Omit<LogPosition, 'instanceId'> {
  readonly machine: string;
  readonly value: unknown;
  readonly applied?: false;
}

interface Instance {
  readonly instanceId: number;
  readonly values: readonly Shown[];
}

export interface ValueTotals {
  acknowledged: number;
  ofStreams: number;
  /** Acknowledged values that were found on all nodes at least once. */
  compared: number;
  /** Acknowledged after the backup that was restored. */
  afterBackups: number;
  refused: number;
  unknown: number;
  /** Old values that were read correctly during faults. */
  read: number;
}

export class ValueHistory {
  readonly group: string;
  readonly keepInstances: number;
  readonly #bytesMax: number;
  readonly #random: Random;
  readonly #totals: ValueTotals;
  #acknowledged: Acknowledged[] = [];
  /** The digest of each value whose outcome was `none`, and the answer that said so. */
  readonly #refused = new Map<string, string>();
  #count = 0;

  constructor(group: string, keepInstances: number, bytesMax: number, random: Random, totals: ValueTotals) {
    this.group = group;
    this.keepInstances = keepInstances;
    this.#bytesMax = bytesMax;
    this.#random = random;
    this.#totals = totals;
  }

  get length(): number {
    return this.#acknowledged.length;
  }

  /** The highest instance that was acknowledged, or -1. */
  get last(): number {
    return this.#acknowledged.reduce((last, { instanceId }) => Math.max(last, instanceId), -1);
  }

  /** Returns the history until now, which a backup that begins now must have. */
  copy(): ValueHistory {
    const copy = new ValueHistory(this.group, this.keepInstances, this.#bytesMax, this.#random, { ...this.#totals });
    copy.#acknowledged = this.#acknowledged.map((value) => ({ ...value }));
    for (const [digest, answer] of this.#refused) copy.#refused.set(digest, answer);
    return copy;
  }

  async write(url: string): Promise<void> {
    const stream = STREAMS[this.#random.below(2 * STREAMS.length)];
    const value = `${this.#count++} `.padEnd(this.#bytesMax * this.#random.next() ** 3, 'x');
    const path = stream === undefined ? 'proposals' : `streams/${stream}`;
    const request = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(value) };
    const { status, body } = await this.#call<LogPosition & { outcome: string }>(
      url,
      `${path}?timeoutMs=${TIMEOUT_MS}`,
      request,
    ).catch((error: Error) => ({
      status: 0,
      body: { instanceId: -1, index: -1, outcome: lostAnswer(error).type, detail: String(error.cause ?? error) },
    }));
    if (status === 201) {
      this.#acknowledged.push({ ...body, digest: digestOf(value), stream, isCompared: false });
      this.#totals.acknowledged++;
      if (stream !== undefined) this.#totals.ofStreams++;
    } else if (body.outcome === 'none') {
      const answer = `${url} answered ${path} at ${new Date().toISOString()} with ${status} ${JSON.stringify(body)}`;
      this.#refused.set(digestOf(value), answer);
      this.#totals.refused++;
    } else this.#totals.unknown++;
  }

  /** Reads a value that is well within the retention. The node may be unable to answer, but must not deny it. */
  async read(url: string): Promise<void> {
    const age = this.#random.below(Math.min(this.length, this.keepInstances / 2) + 1);
    const expected = this.#acknowledged[this.length - 1 - age];
    if (expected === undefined) return;
    const answer = await this.#call<Instance>(url, `instances/${expected.instanceId}`).catch(() => null);
    assert.notEqual(answer?.status, 410, `${url} says that ${this.group}/${expected.instanceId} was trimmed`);
    if (answer?.status !== 200) return;
    this.#mustHave(url, answer.body, expected);
    this.#totals.read++;
  }

  /** Called when a backup that ends with this instance was restored. */
  restored(instanceId: number): void {
    const before = this.length;
    this.#acknowledged = this.#acknowledged.filter((value) => value.instanceId <= instanceId);
    this.#totals.afterBackups += before - this.length;
  }

  /** Compares all that the retention keeps on each node. No write may be in flight. Returns false if a node can't answer yet. */
  async compare(urls: readonly string[]): Promise<boolean> {
    let first = 0;
    for (const url of urls) {
      const log = await this.#logOf(url);
      if (log === null) return false;
      const from = log[0]?.instanceId ?? 0;
      const kept = this.#acknowledged.filter(({ instanceId }) => instanceId >= from);
      this.#compareLog(url, log, kept);
      for (const stream of STREAMS) if (!(await this.#compareStream(url, stream, kept))) return false;
      first = Math.max(first, from);
    }
    for (const value of this.#acknowledged) {
      if (value.instanceId < first || value.isCompared) continue;
      value.isCompared = true;
      this.#totals.compared++;
    }
    return true;
  }

  #compareLog(url: string, log: readonly Instance[], kept: readonly Acknowledged[]): void {
    const used = log.filter(({ values }) => values.some(({ machine }) => !machine.startsWith('$'))).length;
    const missing = this.length - kept.length;
    assert.ok(
      missing === 0 || used >= this.keepInstances,
      `${url} lacks ${missing} values of ${this.group}, with ${used} left`,
    );
    const byId = new Map(log.map((instance) => [instance.instanceId, instance]));
    for (const expected of kept) this.#mustHave(url, byId.get(expected.instanceId), expected);
    const applied = log.flatMap(({ values }) =>
      values.filter((one) => one.applied !== false && !one.machine.startsWith('$')),
    );
    const digests = applied.map(({ value }) => digestOf(value));
    assert.equal(new Set(digests).size, digests.length, `${url} has a value of ${this.group} twice`);
    for (const { instanceId, values } of log) {
      for (const { index, value, applied } of values) {
        const answer = applied === false ? undefined : this.#refused.get(digestOf(value));
        if (answer !== undefined) assert.fail(`${url} has ${this.group}/${instanceId}/${index}, although ${answer}`);
      }
    }
  }

  #mustHave(url: string, instance: Instance | undefined, { instanceId, index, revision, digest }: Acknowledged): void {
    const found = instance?.values.find((value) => value.index === index && value.applied !== false);
    const actual = found && { revision: found.revision, digest: digestOf(found.value) };
    assert.deepEqual(actual, { revision, digest }, `${url} lacks the value ${this.group}/${instanceId}/${index}`);
  }

  async #compareStream(url: string, stream: string, kept: readonly Acknowledged[]): Promise<boolean> {
    const expected = new Map(kept.flatMap((value) => (value.stream === stream ? [[value.revision ?? 0, value]] : [])));
    for (let from = Math.min(...expected.keys()); expected.size > 0; ) {
      type Page = { items: readonly (LogPosition & Shown)[]; next: number };
      const { status, body } = await this.#call<Page>(url, `streams/${stream}?from=${from}&limit=1000`);
      // The node may have trimmed what is beyond the retention since.
      if (status !== 200) return false;
      assert.ok(body.items.length > 0, `${url} ends the stream ${this.group}/${stream} before revision ${from}`);
      for (const item of body.items) {
        const value = expected.get(item.revision ?? 0);
        if (value !== undefined) this.#mustHave(url, { ...item, values: [item] }, value);
        assert.equal(item.instanceId, (value ?? item).instanceId);
        expected.delete(item.revision ?? 0);
      }
      from = body.next;
    }
    return true;
  }

  async #logOf(url: string): Promise<readonly Instance[] | null> {
    const { status, body } = await this.#call<{ firstKept: number; applied: number }>(url, '');
    if (status !== 200 || body.applied < this.last) return null;
    const log: Instance[] = [];
    for (let from = body.firstKept; from <= body.applied; ) {
      const page = await this.#call<{ items: Instance[]; next: number }>(
        url,
        `instances?from=${from}&limit=1000&all=true`,
      );
      if (page.status !== 200) return null;
      log.push(...page.body.items);
      from = page.body.next;
    }
    return log;
  }

  async #call<Body>(url: string, path: string, request: RequestInit = {}): Promise<{ status: number; body: Body }> {
    const address = `${url}/v1/groups/${this.group}${path === '' ? '' : '/'}${path}`;
    const answer = await fetch(address, { ...request, signal: AbortSignal.timeout(ANSWER_MS) });
    return { status: answer.status, body: (await answer.json()) as Body };
  }
}

function digestOf(value: unknown): string {
  return createHash('sha1').update(String(value)).digest('base64');
}
