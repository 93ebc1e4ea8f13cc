// Finds the known name that a user most likely meant.

/** Returns ` (did you mean kv?)`, or an empty string when no known name is close. */
export function suggestion(name: string, known: Iterable<string>): string {
  let best: string | null = null;
  let bestDistance = Math.max(2, Math.floor(name.length / 3)) + 1;
  for (const each of known) {
    const distance = distanceOf(name, each, bestDistance);
    if (distance >= bestDistance) continue;
    best = each;
    bestDistance = distance;
  }
  return best === null ? '' : ` (did you mean ${best}?)`;
}

/** A shortened name counts as one mistake, so that `--ttl` suggests `--ttl-ms` instead of `--url`. */
function distanceOf(name: string, known: string, max: number): number {
  if (name.toLowerCase() === known.toLowerCase()) return 0;
  return name.length >= 3 && known.startsWith(name) ? 1 : editDistance(name, known, max);
}

/** Counts inserted, deleted, replaced and swapped characters, up to `max`. */
function editDistance(a: string, b: string, max: number): number {
  if (Math.abs(a.length - b.length) >= max) return max;
  let beforeLast: number[] = [];
  let last = Array.from({ length: b.length + 1 }, (_, j) => j);
  for (let i = 1; i <= a.length; i++) {
    const row = [i];
    for (let j = 1; j <= b.length; j++) {
      const cost = a[i - 1] === b[j - 1] ? 0 : 1;
      let distance = Math.min((last[j] ?? 0) + 1, (row[j - 1] ?? 0) + 1, (last[j - 1] ?? 0) + cost);
      const isSwapped = i > 1 && j > 1 && a[i - 1] === b[j - 2] && a[i - 2] === b[j - 1];
      if (isSwapped) distance = Math.min(distance, (beforeLast[j - 2] ?? 0) + 1);
      row.push(distance);
    }
    [beforeLast, last] = [last, row];
  }
  return last[b.length] ?? max;
}
