const integer = new Intl.NumberFormat('en');

export const count = (value: number): string => integer.format(value);

/** `0.42 ms`, `21 ms`, `1.3 s`. */
export function duration(ms: number): string {
  if (ms < 0.005) return '0 ms';
  if (ms < 9.95) return `${ms.toFixed(ms < 1 ? 2 : 1)} ms`;
  if (ms < 1000) return `${Math.round(ms)} ms`;
  if (ms < 60_000) return `${(ms / 1000).toFixed(1)} s`;
  const minutes = Math.floor(ms / 60_000);
  if (minutes < 60) return `${minutes} min`;
  const hours = Math.floor(minutes / 60);
  if (hours >= 48) return `${Math.floor(hours / 24)} days`;
  return minutes % 60 === 0 ? `${hours} h` : `${hours} h ${minutes % 60} min`;
}

/** The same in whole seconds, for times that are shown while they pass. */
export const age = (ms: number): string => (ms < 60_000 ? `${Math.round(ms / 1000)} s` : duration(ms));

/** Counts in powers of 1024, like the command line. */
export function bytes(value: number): string {
  const power = [1, 2, 3].findLast((each) => value >= 1024 ** each);
  return power === undefined ? `${value} B` : `${(value / 1024 ** power).toFixed(1)} ${' KMG'[power]}B`;
}

/** Ends a longer text with an ellipsis, and never inside a surrogate pair. */
export function shortened(text: string, charsMax: number): string {
  return text.length <= charsMax ? text : `${text.slice(0, charsMax).replace(/[\ud800-\udbff]$/, '')}…`;
}

/** Returns the percentile by nearest rank, or 0 for an empty list. */
export function percentile(sorted: readonly number[], share: number): number {
  return sorted[Math.min(sorted.length - 1, Math.ceil(sorted.length * share) - 1)] ?? 0;
}

const clock = new Intl.DateTimeFormat(undefined, { timeStyle: 'medium' });
const day = new Intl.DateTimeFormat(undefined, { dateStyle: 'medium' });

export const timeOfDay = (date: Date): string => clock.format(date);

/** Returns the time of day for today, and otherwise the date. */
export function moment(time: string | null): string {
  if (time === null) return '';
  const date = new Date(time);
  return (date.toDateString() === new Date().toDateString() ? clock : day).format(date);
}
