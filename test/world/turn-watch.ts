// Finds long turns of a node's event loop, which block everything else in that process. A seed always produces the same run, so a turn is
// identified by its number. A second run shows whether the turn itself or the machine was slow, and what the turn did.
import { type Profiler, Session } from 'node:inspector';
import type { Process } from './time.js';

const ROOT = new URL('../../', import.meta.url).href;
/** CPU time of all threads. A turn should take no more than half of it on any machine. */
const TURN_MS_MAX = 100;
const SAMPLE_MICROS = 200;
/** A function is named when the turn was in it for this share of the time. */
const SHARE_MIN = 0.5;

export interface LongTurn {
  readonly number: number;
  readonly node: string;
  readonly ms: number;
  /** The functions that took most of it, the outermost one first. Empty in the first run. */
  readonly work: readonly string[];
}

export class TurnWatch {
  readonly long: LongTurn[] = [];
  /** Numbers of the turns that were long in the first run. */
  readonly #suspects: ReadonlySet<number>;
  readonly #session = new Session();
  #number = 0;
  #process: Process | null = null;
  #before = process.cpuUsage();

  constructor(suspects: readonly LongTurn[] = []) {
    this.#suspects = new Set(suspects.map(({ number }) => number));
    this.#session.connect();
    if (suspects.length === 0) return;
    this.#session.post('Profiler.enable');
    this.#session.post('Profiler.setSamplingInterval', { interval: SAMPLE_MICROS });
  }

  /** Called before each event, when all has run that the one before has caused in ticks and promises. */
  begin(number: number, process: Process | null): void {
    this.#end();
    this.#number = number;
    this.#process = process;
    if (this.#suspects.has(number)) this.#session.post('Profiler.start');
    this.#before = globalThis.process.cpuUsage();
  }

  /** Must be called after the last event. */
  close(): void {
    this.begin(0, null);
    this.#session.disconnect();
  }

  #end(): void {
    const { user, system } = globalThis.process.cpuUsage(this.#before);
    const ms = (user + system) / 1000;
    let work: readonly string[] = [];
    if (this.#suspects.has(this.#number)) {
      this.#session.post('Profiler.stop', (_error, { profile }) => {
        work = heaviestPath(profile);
      });
    }
    // A start compiles all routes, before anybody relies on the node.
    if (ms <= TURN_MS_MAX || this.#process?.isServing !== true) return;
    this.long.push({ number: this.#number, node: this.#process.name, ms, work });
  }
}

/** Returns the functions of this project on the path on which most of the time was spent. */
function heaviestPath({ nodes, samples = [] }: Profiler.Profile): readonly string[] {
  const byId = new Map(nodes.map((node) => [node.id, node]));
  const counts = new Map<number, number>();
  for (const id of samples) counts.set(id, (counts.get(id) ?? 0) + 1);
  const total = (id: number): number => {
    return (byId.get(id)?.children ?? []).reduce((sum, child) => sum + total(child), counts.get(id) ?? 0);
  };
  const path: string[] = [];
  for (let node = nodes[0]; node !== undefined; ) {
    const { functionName, url, lineNumber } = node.callFrame;
    const file = url.startsWith(ROOT) ? url.slice(ROOT.length) : null;
    if (file !== null) path.push(`${functionName || 'a function'} at ${file}:${lineNumber + 1}`);
    const heaviest = node.children?.find((child) => total(child) >= SHARE_MIN * samples.length);
    node = heaviest === undefined ? undefined : byId.get(heaviest);
  }
  return path;
}
