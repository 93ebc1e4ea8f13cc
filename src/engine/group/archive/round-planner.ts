// Decides whether the values of streams are moved now. A round moves everything that streams hold beyond the retention's limits.
//
// The log only shrinks at its beginning, so a round has to write all live values again to free the garbage between them. It therefore
// waits until there's at least as much garbage as it would write. Each byte of garbage then costs at most one more byte of writing, and the
// log beyond the limits stays below twice the live values. A log without garbage is never moved.
//
// A store that's filling up can't wait that long, and accepts a smaller gain. Even then, a round ends at the retention's limits, because
// readers without a `streamPrefix` rely on the log within them.
//
// The marks of the log give an upper bound for what a round writes, so usually the decision takes no read. But they don't know which
// values were deleted. The rows of the streams do, but not where those values are, and after a truncation their sizes are estimates. So if
// only deletions can make a round worthwhile, the planner first reads what the round would write, and remembers a negative answer.
import type { InstanceId, Millis } from '../../../core/ids.js';
import type { StreamArchive } from '../../../state/stream-archive.js';
import type { GroupComponents } from '../group-components.js';
import type { KeptLog } from '../kept-log/kept-log.js';
import type { MoveBuilder } from './move-builder.js';

/** What this component uses. */
interface Uses extends Pick<GroupComponents, 'capacity' | 'clock' | 'replicated'> {
  readonly keptLog: KeptLog;
  readonly moveBuilder: MoveBuilder;
}

/** A round must also free this share of the rest of the log, because nodes wouldn't trim for less. */
const TRIM_SHARE = 1 / 20;
/** In a store that's filling up, a round must gain this share of what it writes. */
const URGENT_GAIN_SHARE = 1 / 4;
/** A store is filling up if it would be short of space after this share of the live values more. A long round needs that head start. */
const HEAD_START_SHARE = 1 / 2;
/** A tiny value that has its own instance takes about this many times its size in the log. */
const OVERHEAD_FACTOR_MAX = 30;
/** After a read that found too little garbage, the estimates must improve by this factor before the next one. */
const GROWTH_FACTOR = 1.25;
/** The next read also waits this many times as long as the last one took. */
const REST_FACTOR = 9;

/** What the estimates say about a round. */
interface Expectation {
  readonly garbageBytes: number;
  readonly liveBytes: number;
  readonly cutAt: InstanceId;
  readonly isUrgent: boolean;
}

export class RoundPlanner {
  readonly #group: Uses;
  readonly #gainBytesMin: number;
  /** What was expected at the last read, if that found too little garbage. */
  #refuted: (Expectation & { readonly restUntil: Millis }) | null = null;

  constructor(group: Uses, gainBytesMin: number) {
    this.#group = group;
    this.#gainBytesMin = gainBytesMin;
  }

  /** Whether the store stays short of space, even if this group trims everything that has no kept values. */
  get needsSpace(): boolean {
    return !this.#hasSpare(0);
  }

  #hasSpare(bytes: number): boolean {
    const { capacity, keptLog } = this.#group;
    return capacity.hasSpare(bytes) || capacity.hasSpare(bytes - (keptLog.storedBytesFrom(0) - keptLog.keptBytes));
  }

  /** Returns the id up to which a round should release the log, or null if none is worthwhile. Throws catching-up. */
  async plan(archive: StreamArchive): Promise<InstanceId | null> {
    const { clock, moveBuilder, replicated } = this.#group;
    const { marks, skipped } = replicated.metadata;
    const first = Math.max(replicated.firstOfStreams(), replicated.metadata.refusals.forgottenBefore);
    const limit = marks.expiredBefore(replicated.settings.retention);
    if (first >= limit) return null;
    const end = skipped.idOf(limit);
    const { diskBytes, otherBytes, streamBytes, uncertainBytes } = marks.sizesOf(first, limit);
    const isUrgent = !this.#hasSpare(HEAD_START_SHARE * archive.liveBytes);
    const gainMin = Math.max(this.#gainBytesMin, isUrgent ? 0 : TRIM_SHARE * marks.bytesFrom(limit, 'diskBytes'));
    const pays = (garbage: number, written: number) =>
      garbage >= gainMin + (isUrgent ? URGENT_GAIN_SHARE : 1) * written;
    if (pays(otherBytes, streamBytes)) return end;

    const { lastCutAt: cutAt } = archive;
    const hasCuts = cutAt >= skipped.idOf(first);
    // The commands and the padding around the values. They're garbage if their values are.
    const overheadBytes = Math.max(0, diskBytes - otherBytes - streamBytes);
    const liveBytes = Math.min(streamBytes, archive.liveBytes);
    const deadBytes = streamBytes - liveBytes;
    const garbageBytes =
      otherBytes + deadBytes + (hasCuts ? Math.min(overheadBytes, OVERHEAD_FACTOR_MAX * deadBytes) : 0);
    const expected = { garbageBytes, liveBytes, cutAt, isUrgent };
    // A full store must not stay full because of a wrong estimate.
    const isPossible = isUrgent && hasCuts ? pays(diskBytes, 0) : pays(garbageBytes, liveBytes);
    if (!isPossible || this.#isRefuted(expected)) return null;

    const startedAt = clock.now();
    const { written, deadShare } = await moveBuilder.measure(archive, end);
    const found = otherBytes + Math.max(0, streamBytes - uncertainBytes - written) + deadShare * overheadBytes;
    const isWorthwhile = pays(found, written);
    const restUntil = clock.now() + REST_FACTOR * (clock.now() - startedAt);
    this.#refuted = isWorthwhile ? null : { ...expected, restUntil };
    return isWorthwhile ? end : null;
  }

  /** When the planner can read again. Until then, its answer can change without a new entry in the log. */
  get restUntil(): Millis {
    return this.#refuted?.restUntil ?? 0;
  }

  /** Called after a round, which has changed what the last read had found. */
  forget(): void {
    this.#refuted = null;
  }

  #isRefuted({ garbageBytes, liveBytes, cutAt, isUrgent }: Expectation): boolean {
    const last = this.#refuted;
    if (last === null) return false;
    const isBetter = garbageBytes > GROWTH_FACTOR * last.garbageBytes || GROWTH_FACTOR * liveBytes < last.liveBytes;
    const hasNews = isBetter || (isUrgent && (cutAt > last.cutAt || !last.isUrgent));
    return !hasNews || this.#group.clock.now() < last.restUntil;
  }
}
