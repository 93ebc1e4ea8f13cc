// Measures and records how long each test file takes. Every run writes dist/test-times.json, and the first run of a checkout is
// scheduled with test/times.json, which is a copy of such a record.
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

const RECORDED = join(import.meta.dirname, '..', '..', 'test-times.json');
const COMMITTED = join(import.meta.dirname, '..', '..', '..', 'test', 'times.json');
const STAT = '/proc/self/stat';
/** The unit of the times in /proc is the same on all of Linux's platforms. */
const TICKS_PER_SECOND = 100;

export interface Time {
  readonly seconds: number;
  /** CPU time. On Linux, it includes the processes that were started and have ended. */
  readonly cpuSeconds: number;
}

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

/** Returns the last times of those of these files that have run before. */
export function readTimes(names: readonly string[]): Map<string, Time> {
  const record: Record<string, Time> = JSON.parse(readFileSync(existsSync(RECORDED) ? RECORDED : COMMITTED, 'utf8'));
  return new Map(Object.entries(record).filter(([name]) => names.includes(name)));
}

export function writeTimes(times: ReadonlyMap<string, Time>): void {
  const rounded = (seconds: number) => Number(seconds.toFixed(1));
  const lines = [...times].map(
    ([name, time]) => `  "${name}": { "seconds": ${rounded(time.seconds)}, "cpuSeconds": ${rounded(time.cpuSeconds)} }`,
  );
  writeFileSync(RECORDED, `{\n${lines.sort().join(',\n')}\n}\n`);
}
