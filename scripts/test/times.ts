// Measures how long each test file takes, and keeps test/times.json, by which the runner schedules, close to that.
//
// Times differ between machines and between runs, and the file shouldn't change with each run. So a run first finds how much slower
// it was than the record as a whole, and then only replaces the entries that are still far off.
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

const RECORD = join(import.meta.dirname, '..', '..', '..', 'test', 'times.json');
const STAT = '/proc/self/stat';
/** The unit of the times in /proc is the same on all of Linux's platforms. */
const TICKS_PER_SECOND = 100;
/** A run can only be compared with the record if this many of its files are recorded with at least a second. */
const COMPARED_FILES_MIN = 20;
/** An entry is outdated if it's wrong by both this factor and this many seconds. Wall time depends on what else runs. */
const TOLERANCES = { cpuSeconds: { factor: 2, seconds: 3 }, seconds: { factor: 3, seconds: 30 } } as const;
const UNITS = ['seconds', 'cpuSeconds'] as const;

export interface Time {
  readonly seconds: number;
  /** CPU time. On Linux, it includes the processes that were started and have ended. */
  readonly cpuSeconds: number;
}

/** By the name of the file. */
export type Times = ReadonlyMap<string, Time>;

/** Returns a function that tells the time since this call. */
export function stopwatch(): () => Time {
  const [startedAt, cpuBefore] = [process.uptime(), cpuSeconds()];
  return () => ({ seconds: process.uptime() - startedAt, cpuSeconds: cpuSeconds() - cpuBefore });
}

function cpuSeconds(): number {
  const { user, system } = process.cpuUsage();
  // The fields `cutime` and `cstime` of proc_pid_stat(5). The name of the program comes before them, and can contain spaces.
  const ticks = existsSync(STAT) ? readFileSync(STAT, 'utf8').split(') ').at(-1)?.split(' ').slice(13, 15) : undefined;
  return (user + system) / 1e6 + (ticks ?? []).reduce((sum, each) => sum + Number(each), 0) / TICKS_PER_SECOND;
}

export function readTimes(): Times {
  return new Map(existsSync(RECORD) ? Object.entries(JSON.parse(readFileSync(RECORD, 'utf8'))) : []);
}

export function writeTimes(times: Times): void {
  const rounded = (seconds: number) => Number(seconds.toFixed(1));
  const lines = [...times].map(
    ([name, time]) => `  "${name}": { "seconds": ${rounded(time.seconds)}, "cpuSeconds": ${rounded(time.cpuSeconds)} }`,
  );
  writeFileSync(RECORD, `{\n${lines.sort().join(',\n')}\n}\n`);
}

/** Returns the times that the run would have taken on the machine of the record, or null if it has too few files to tell. */
export function scaledTimes(measured: Times, recorded: Times): Times | null {
  const [wall, cpu] = UNITS.map((unit) => {
    const ratios = [...measured].flatMap(([name, time]) => {
      const before = recorded.get(name)?.[unit] ?? 0;
      return before >= 1 ? [time[unit] / before] : [];
    });
    return ratios.length < COMPARED_FILES_MIN ? undefined : ratios.sort((a, b) => a - b)[ratios.length >> 1];
  });
  if (!wall || !cpu) return null;
  return new Map(
    [...measured].map(([name, time]) => [name, { seconds: time.seconds / wall, cpuSeconds: time.cpuSeconds / cpu }]),
  );
}

/** Returns the record for the files that exist now, and the names whose entries were added, replaced or removed. */
export function updatedTimes(
  recorded: Times,
  measured: Times,
  existing: readonly string[],
): { readonly times: Times; readonly changed: readonly string[] } {
  const scaled = scaledTimes(measured, recorded);
  const times = new Map([...recorded].filter(([name]) => existing.includes(name)));
  for (const [name, time] of scaled ?? measured) {
    const before = recorded.get(name);
    if (before === undefined || (scaled !== null && isFarFrom(time, before))) times.set(name, time);
  }
  const names = new Set([...recorded.keys(), ...times.keys()]);
  return { times, changed: [...names].filter((name) => times.get(name) !== recorded.get(name)) };
}

function isFarFrom(one: Time, other: Time): boolean {
  return UNITS.some((unit) => {
    const [less, more] = [Math.min(one[unit], other[unit]), Math.max(one[unit], other[unit])];
    return more > less * TOLERANCES[unit].factor && more > less + TOLERANCES[unit].seconds;
  });
}
