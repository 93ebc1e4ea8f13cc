const DAY_MS = 86_400_000;
/** The latest time that a Date can have. */
const TIME_MS_MAX = 8.64e15;
const TWO_DIGITS = Array.from({ length: 100 }, (_, number) => String(number).padStart(2, '0'));

let latest = { day: 0, date: '1970-01-01' };

/**
 * Returns the same as `new Date(ms).toJSON()`, for whole milliseconds since 1970. That call was the most expensive step of replaying
 * a small value, so it's only made when the day changes.
 */
export function isoTime(ms: number): string | null {
  if (ms > TIME_MS_MAX) return null;
  const day = Math.floor(ms / DAY_MS);
  if (day !== latest.day) latest = { day, date: new Date(ms).toISOString().split('T')[0] as string };
  const ofDay = ms - day * DAY_MS;
  const digits = (unitMs: number, units: number) => TWO_DIGITS[Math.floor(ofDay / unitMs) % units];
  return `${latest.date}T${digits(3_600_000, 24)}:${digits(60_000, 60)}:${digits(1000, 60)}.${digits(10, 100)}${ofDay % 10}Z`;
}
