// What the nodes' scrubs have found. An error is a range of records, a checkpoint, an index, or the promises and votes.
import { NOWHERE } from '../base/no-address.js';
import type { ClusterNode, ScrubView } from '../engine/views.js';
import { CLUSTER, type Warning } from './warning.js';
import { counted, named, timeOf } from './words.js';

/** Twice as long as a pass should take. */
const OVERDUE_MS = 14 * 24 * 3_600_000;

/** Returns the numbers of errors in the last complete pass and the current one. */
export function errorsOf({ current, last }: ScrubView): { readonly repaired: number; readonly unrepaired: number } {
  return {
    repaired: current.repaired + (last?.repaired ?? 0),
    // The current pass will find the same damage again.
    unrepaired: Math.max(current.unrepaired, last?.unrepaired ?? 0),
  };
}

/** Nodes with the same problem share a warning. */
export function scrubWarnings(nodes: readonly ClusterNode[], nowMs: number): readonly Warning[] {
  const warn = (
    severity: Warning['severity'],
    countOf: (scrub: ScrubView) => number,
    summaryOf: (count: number) => string,
    text: string,
  ): Warning | [] => {
    const found = nodes.flatMap(({ id, url, scrub }) => (scrub ? { id, url, count: countOf(scrub) } : []));
    const affected = found.filter(({ count }) => count > 0);
    if (affected.length === 0) return [];
    const names = named(
      'node',
      affected.map(({ id }) => id),
    );
    const summary = `${names}: ${summaryOf(affected.reduce((sum, { count }) => sum + count, 0))}`;
    const urls = affected.map(({ url }) => url).join(',');
    const command = urls === NOWHERE ? 'paxmesh scrub' : `paxmesh scrub --url ${urls}`;
    return { severity, subject: CLUSTER, groups: [], summary, advice: [{ text, command }] };
  };
  return [
    warn(
      'warning',
      (scrub) => errorsOf(scrub).unrepaired,
      (count) => `the scrub could not repair ${counted(count, 'error')}`,
      'try again, and see the details',
    ),
    warn(
      'warning',
      ({ current }) => Number(nowMs - Date.parse(current.startedAt) > OVERDUE_MS),
      () => 'no scrub has finished for two weeks',
      'run one now',
    ),
    warn(
      'notice',
      (scrub) => errorsOf(scrub).repaired,
      (count) => `repaired ${counted(count, 'error')} in the store`,
      'replace the disk if a scrub finds more',
    ),
  ].flat();
}

/** Returns a text such as "scrub finished 2 days ago with no errors; the next one is 30% done". */
export function describeScrub({ current, last }: ScrubView, nowMs: number): string {
  const progress = `${Math.floor(100 * current.progress)}% done`;
  if (last === null) return `first scrub ${progress}`;
  const { repaired, unrepaired } = last;
  const outcome = unrepaired === 0 ? 'repaired' : `${unrepaired} not repaired`;
  const errors = repaired + unrepaired === 0 ? 'no errors' : `${counted(repaired + unrepaired, 'error')} (${outcome})`;
  const age = timeOf(Math.max(0, nowMs - Date.parse(last.endedAt)));
  return `scrub finished ${age} ago with ${errors}; the next one is ${progress}`;
}
