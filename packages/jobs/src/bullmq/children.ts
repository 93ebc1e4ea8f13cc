// Reads the children of a job in a flow, in the forms that BullMQ expects.
import type { DependenciesOpts, IQueueBackend, JobJson } from 'bullmq';
import type { Part } from '../state/codes.js';
import type { Calls } from './calls.js';
import { ALL, allRows, type Range } from './rows.js';

const KINDS = ['processed', 'unprocessed', 'ignored', 'failed'] as const;
const PAGE = 20;

type Kind = (typeof KINDS)[number];
/** `value` is the child's result as JSON, or the reason why it failed. */
type Child = readonly [key: string, value: string];
export type Dependencies = Awaited<ReturnType<IQueueBackend['getDependencies']>>;
export type PageOptions = Parameters<IQueueBackend['paginate']>[1];

const SHOWN: Readonly<Record<Kind, (children: readonly Child[]) => unknown>> = {
  processed: (children) => Object.fromEntries(children.map(([key, value]) => [key, JSON.parse(value)])),
  unprocessed: keysOf,
  ignored: (children) => Object.fromEntries(children),
  failed: keysOf,
};

export class Children {
  readonly #calls: Pick<Calls, 'ask'>;

  constructor(calls: Pick<Calls, 'ask'>) {
    this.#calls = calls;
  }

  count(id: string, kinds: readonly string[]): Promise<number[]> {
    return this.#calls.ask('childCounts', id, kinds);
  }

  async list(id: string, kind: Kind, range = ALL): Promise<readonly Child[]> {
    const ask = ({ start, end }: Range) => this.#calls.ask<Part<Child>>('children', id, kind, start, end);
    return allRows(await ask(range), range, ask);
  }

  /** Returns a page of each kind in the options, or all children if they name none. */
  async dependencies(id: string, options: DependenciesOpts): Promise<Dependencies> {
    const paged = KINDS.filter((kind) => options[kind]);
    const parts =
      paged.length === 0
        ? KINDS.map(async (kind) => ({ [kind]: SHOWN[kind](await this.list(id, kind)) }))
        : paged.map((kind) => this.#dependencyPage(id, kind, options[kind]));
    return Object.assign({}, ...(await Promise.all(parts)));
  }

  async #dependencyPage(id: string, kind: Kind, { cursor = 0, count = PAGE }: DependenciesOpts[Kind] = {}) {
    // One more than the page has, which shows whether it's the last.
    const end = cursor + count;
    const children = await this.list(id, kind, { start: cursor, end });
    const next = kind === 'failed' || children.length > count ? end : 0;
    return {
      [kind]: SHOWN[kind](children.slice(0, count)),
      [`next${kind.charAt(0).toUpperCase()}${kind.slice(1)}Cursor`]: next,
    };
  }

  async page(id: string, kind: 'processed' | 'unprocessed', { start, end, fetchJobs }: PageOptions) {
    const [total = 0] = await this.count(id, [kind]);
    const children = await this.list(id, kind, { start, end });
    const jobs = fetchJobs ? await this.#jobsOf(keysOf(children)) : [];
    const items = children.map(([key, value]) => (kind === 'processed' ? { id: key, ...parsed(value) } : { id: key }));
    return { cursor: '0', items, total, jobs };
  }

  async #jobsOf(keys: readonly string[]): Promise<JobJson[]> {
    const ask = ({ start }: Range) => this.#calls.ask<Part<JobJson | null>>('jobsOf', keys.slice(start));
    return (await allRows(await ask(ALL), ALL, ask)).filter((job) => job !== null);
  }
}

function keysOf(children: readonly Child[]): string[] {
  return children.map(([key]) => key);
}

function parsed(json: string): { v: unknown } | { err: string } {
  try {
    return { v: JSON.parse(json) };
  } catch (error) {
    return { err: (error as Error).message };
  }
}
