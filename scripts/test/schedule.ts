// Decides which test files share a process, and when each process starts, from their recorded times.
import { availableParallelism, cpus } from 'node:os';
import { setTimeout as pause } from 'node:timers/promises';
import type { TestFile } from './files.js';
import type { Time, Times } from './times.js';

/** Assumed for a file that hasn't run yet. */
const NEW_SHORT: Time = { seconds: 1, cpuSeconds: 0.5 };
const NEW_LONG: Time = { seconds: 60, cpuSeconds: 30 };
/** The measured time leaves out the browser's renderers, because they aren't children of the test's process. */
const BROWSER_CORES = 0.5;
/** Each process needs seconds to load the product and to optimize it, but tests often wait, and others can use that time. */
const SHORT_PROCESSES = availableParallelism() + 2;
/** Slow files share a process for about this long. */
const LONG_BATCH_SECONDS = 90;
const PROCESSES_MAX = availableParallelism() + 6;
/** Beyond one process for each core, a long file only starts after this many cores were idle for this time. */
const IDLE_CORES_MIN = 0.4;
const IDLE_MS = 1000;

/** Files that run one after another in one process, with their expected time. */
export interface Batch extends Time {
  readonly names: readonly string[];
  readonly isLong: boolean;
}

/** Returns the batches, the longest first, so that no long one is left for the end. */
export function batchesOf(files: readonly TestFile[], times: Times): Batch[] {
  const timeOf = ({ name, isLong, needs }: TestFile): Time => {
    const { seconds, cpuSeconds } = times.get(name) ?? (isLong ? NEW_LONG : NEW_SHORT);
    return { seconds, cpuSeconds: cpuSeconds + (needs.includes('chromium') ? BROWSER_CORES * seconds : 0) };
  };
  const sumOf = (group: readonly TestFile[], unit: keyof Time) =>
    group.reduce((sum, file) => sum + timeOf(file)[unit], 0);
  const short = files.filter(({ isAlone, isLong }) => !isAlone && !isLong);
  const long = files.filter(({ isAlone, isLong }) => !isAlone && isLong);

  /** Keeps neighbors together, because they run the same code. */
  const divide = (group: readonly TestFile[], secondsEach: number): TestFile[][] => {
    const seconds = sumOf(group, 'seconds');
    const parts = Array.from({ length: Math.max(1, Math.round(seconds / secondsEach) || 0) }, (): TestFile[] => []);
    let before = 0;
    for (const file of group) {
      (parts[Math.floor((parts.length * before) / seconds)] ?? parts.at(-1))?.push(file);
      before += timeOf(file).seconds;
    }
    return parts.filter((part) => part.length > 0);
  };
  return [
    ...files.filter(({ isAlone }) => isAlone).map((file) => [file]),
    // The simulated world replaces timers, and can't do that where a test has replaced them before.
    ...[true, false].flatMap((isSimulated) => {
      const isOfKind = (file: TestFile) => file.isSimulated === isSimulated;
      return [
        ...divide(short.filter(isOfKind), sumOf(short, 'seconds') / SHORT_PROCESSES),
        ...divide(long.filter(isOfKind), LONG_BATCH_SECONDS),
      ];
    }),
  ]
    .map((group) => ({
      names: group.map(({ name }) => name),
      isLong: group.some(({ isLong }) => isLong),
      seconds: sumOf(group, 'seconds'),
      cpuSeconds: sumOf(group, 'cpuSeconds'),
    }))
    .sort((a, b) => b.seconds - a.seconds);
}

/**
 * Starts the batches in their order. The shared ones are meant to run side by side, but a long one waits until the others
 * leave CPU time unused, because real nodes lose their leases on an overloaded machine. The recorded times alone don't show
 * that, because they might come from a faster one.
 */
export async function runBatches(
  batches: readonly Batch[],
  run: (names: readonly string[]) => Promise<void>,
): Promise<void> {
  const running = new Map<Batch, Promise<unknown>>();
  const busyCores = () =>
    [...running.keys()].reduce((sum, { seconds, cpuSeconds }) => sum + (seconds > 0 ? cpuSeconds / seconds : 0), 0);
  const isFull = () => running.size >= PROCESSES_MAX || busyCores() >= availableParallelism();
  for (const batch of batches) {
    while (batch.isLong && isFull()) await Promise.race(running.values());
    while (batch.isLong && running.size >= availableParallelism() && (await idleCores()) < IDLE_CORES_MIN);
    running.set(
      batch,
      run(batch.names).then(() => running.delete(batch)),
    );
  }
  await Promise.all(running.values());
}

/** Measures how many cores are idle, or only run programs with a low priority, as the simulators of .ci/run have. */
async function idleCores(): Promise<number> {
  const idleMs = () => cpus().reduce((sum, { times }) => sum + times.idle + times.nice, 0);
  const [before, startedAt] = [idleMs(), performance.now()];
  await pause(IDLE_MS);
  return (idleMs() - before) / (performance.now() - startedAt);
}
