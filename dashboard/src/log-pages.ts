// Reads the log backwards, and keeps track of how far it has come.
import { isPaxmeshError } from '@paxmesh/client/errors.js';
import type { InstancePage } from '#schemas/instance.js';
import { getValues, inGroup } from './server.js';

export type Instance = InstancePage['items'][number];

export interface OlderPage {
  /** Newest first. */
  readonly items: readonly Instance[];
  /** The lowest instance that has been covered. */
  readonly first: number;
  /** How many instances of this page were trimmed, lost, or skipped by a restore. */
  readonly missing: number;
}

const PAGE = 1000;

/** Returns the instances from `last` down to `first`. `filter` has parameters of `GET G/instances`. */
export async function* olderPages(
  last: number,
  first: number,
  filter: Readonly<Record<string, string>>,
  group: string,
): AsyncGenerator<OlderPage, void> {
  for (let to = last; to >= first; to -= PAGE) {
    const from = Math.max(first, to - PAGE + 1);
    const items: Instance[] = [];
    let missing = 0;
    // A response can end early, because its size is limited.
    for (let next = from; next <= to; ) {
      const query = new URLSearchParams({ ...filter, from: String(next), limit: String(to - next + 1) });
      const page = await getValues<InstancePage>(inGroup(`/instances?${query}`, group)).catch(gapIn);
      // A node that lags doesn't have the last instances yet.
      const end = page.next > next ? Math.min(page.next, to + 1) : to + 1;
      if (page.items === null || page.next <= next) missing += end - next;
      items.push(...(page.items ?? []).filter(({ instanceId }) => instanceId <= to));
      next = end;
    }
    yield { items: items.reverse(), first: from, missing };
  }
}

/** Returns where the log continues. */
function gapIn(error: unknown): { readonly items: null; readonly next: number } {
  if (isPaxmeshError(error, 'instance-lost')) return { items: null, next: Number(error.details['next']) };
  if (isPaxmeshError(error, 'instance-trimmed')) return { items: null, next: Number(error.details['firstKept']) };
  throw error;
}
