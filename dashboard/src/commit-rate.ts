// Measures how fast the logs grow, from the polls of the cluster.
import { effect, signal } from '@preact/signals';
import { cluster } from './cluster.js';

const WINDOW_MS = 5000;
const WINDOW_MS_MIN = 900;

/** Instances per second in all groups, or null while that is not known. */
export const commitRate = signal<number | null>(null);

/** `ends`: the last instance of each group by its gid, because a restore lets the numbers jump. */
let samples: readonly { readonly at: number; readonly ends: ReadonlyMap<string | null, number> }[] = [];

effect(() => {
  if (cluster.value.nodes.length === 0) return;
  const ends = new Map<string | null, number>();
  for (const { gid, lastChosen } of cluster.value.nodes.flatMap(({ groups }) => groups))
    ends.set(gid, Math.max(lastChosen, ends.get(gid) ?? -1));
  const at = performance.now();
  samples = [...samples.filter((sample) => at - sample.at < WINDOW_MS), { at, ends }];
  const [first = { at, ends }] = samples;
  const added = [...ends].reduce((sum, [gid, end]) => sum + Math.max(0, end - (first.ends.get(gid) ?? end)), 0);
  commitRate.value = at - first.at < WINDOW_MS_MIN ? null : (added * 1000) / (at - first.at);
});
