// Measures the veteran throughout the soak test, plots the figures, and checks that it doesn't leak.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { appendFileSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { median } from '../../../bench/figures.js';
import { eventually } from '../../cluster/node-process.js';
import type { Deployment } from './deployments.js';

const PLOTS = fileURLToPath(new URL('test/chaos/life/plots.gnuplot', import.meta.resolve('#package.json')));
const COLUMNS = [
  'minute',
  'residentMb',
  'heapMb',
  'buffersMb',
  'openFiles',
  'storeMb',
  'archiveMb',
  'medianMs',
  'longestMs',
] as const;
/** Caches and the table of idempotency keys fill up during this time. */
const WARM_UP_MINUTES = 30;
/** How much a figure can rise from the first third of the time after the warm-up to the last third. */
const GROWTH_MAX = { residentMb: 50, heapMb: 4, buffersMb: 5, openFiles: 10, storeMb: 100 } as const;
/** The store can also grow by this multiple of the archive's growth, as docs/operations/deploy.md says. */
const ARCHIVE_FACTOR = 1.5;

export type Sample = Readonly<Record<(typeof COLUMNS)[number], number>>;

export class Samples {
  readonly #path: string;
  readonly all: Sample[] = [];

  /** Writes the files `path`.csv and `path`.svg. */
  constructor(path: string) {
    this.#path = path;
    writeFileSync(`${path}.csv`, `${COLUMNS}\n`);
  }

  /** The settings that let the veteran report its memory. Its heap is small, so that its caches fill up during the warm-up. */
  get settings(): Readonly<Record<string, string>> {
    return {
      NODE_OPTIONS: `--max-old-space-size=256 --import ${import.meta.resolve('./probe.js')}`,
      PROBE_FILE: this.#probeFile,
    };
  }

  /** `commitTimes` are those since the last sample, in ms. */
  async take(minute: number, deployment: Deployment, commitTimes: readonly number[]): Promise<void> {
    const [veteran] = deployment.servers;
    assert.ok(veteran.isRunning, `the veteran exited: ${veteran.stderr}`);
    writeFileSync(this.#probeFile, '');
    veteran.signal('SIGUSR2');
    await eventually('the veteran reports its memory', () => readFileSync(this.#probeFile, 'utf8').endsWith('\n'));
    const memory: NodeJS.MemoryUsage = JSON.parse(readFileSync(this.#probeFile, 'utf8'));
    rmSync(this.#probeFile);
    const sample: Sample = {
      minute,
      residentMb: memory.rss / 1e6,
      heapMb: memory.heapUsed / 1e6,
      buffersMb: memory.arrayBuffers / 1e6,
      openFiles: readdirSync(`/proc/${veteran.pid}/fd`).length,
      storeMb: (await deployment.storeBytes(deployment.veteranNode)) / 1e6,
      archiveMb: (await keptBytes(`${veteran.url}/v1/groups/archive`)) / 1e6,
      medianMs: commitTimes.length > 0 ? median(commitTimes) : Number.NaN,
      longestMs: commitTimes.length > 0 ? Math.max(...commitTimes) : Number.NaN,
    };
    this.all.push(sample);
    appendFileSync(`${this.#path}.csv`, `${COLUMNS.map((column) => Number(sample[column].toFixed(2)))}\n`);
  }

  plot(title: string): void {
    if (this.all.length > 1) execFileSync('gnuplot', ['-c', PLOTS, this.#path, title]);
  }

  get #probeFile(): string {
    return `${this.#path}.probe`;
  }
}

/** Throws if the veteran leaks. Otherwise, returns a description of its growth. */
export function checkGrowth(samples: readonly Sample[]): string {
  if ((samples.at(-1)?.minute ?? 0) < 2 * WARM_UP_MINUTES) return 'too short to check for leaks';
  const warm = samples.filter(({ minute }) => minute > WARM_UP_MINUTES);
  const third = Math.floor(warm.length / 3);
  const mediansOf = (column: keyof Sample) =>
    [warm.slice(0, third), warm.slice(-third)].map((part) =>
      median(part.map((sample) => sample[column]).filter(Number.isFinite)),
    ) as [early: number, late: number];
  const [archiveEarly, archiveLate] = mediansOf('archiveMb');
  const changes = Object.entries(GROWTH_MAX).map(([column, growthMax]) => {
    const [early, late] = mediansOf(column as keyof Sample);
    const explained = column === 'storeMb' ? ARCHIVE_FACTOR * (archiveLate - archiveEarly) : 0;
    const change = `${column} from ${early.toFixed(0)} to ${late.toFixed(0)}`;
    assert.ok(late - early <= growthMax + explained, `the veteran leaks: ${change}`);
    return change;
  });
  return changes.join(', ');
}

/** Returns NaN if the server can't report on the group at the moment. */
async function keptBytes(groupUrl: string): Promise<number> {
  const status = (await (await fetch(groupUrl)).json()) as { readonly keptBytes?: number };
  return status.keptBytes ?? Number.NaN;
}
