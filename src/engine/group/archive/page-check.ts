// Compares the archive with the records that a node is about to trim. One node builds a page, so a bug or a memory error there
// reaches every copy with a valid checksum. Without this check, all nodes would then delete the only correct values.
//
// Each record with values of streams is an older copy of a range of ids: an original of its own instance, and an old page of the
// range that it names. Before a copy is trimmed, the current pages must have exactly its live values there. The check reads
// what it's about to delete, instead of following the moves, so it needs no stored state, and covers a restart or an installed
// checkpoint, too.
//
// If they differ, the older copy wins. The node keeps it, logs `page-differs`, and commits a correction: a move whose page
// has the copy's values. The other nodes check that page like any other. Until it's applied, the trim stops at that copy.
//
//     v  v  v        P         P'                v: originals    P: a wrong page    P': its correction
//     ---------------------------------->
//     source         \\________/
//                    doesn't count for the corrected ids
//
// The wrong page stays in the log after the originals are gone, and would later be the oldest copy. So the correction is
// recorded in the state, and no page between its source and itself counts for those ids.
//
// The invariants, and what goes wrong without them:
//
// 1. A node only trims a live value if the archive has the same one. Otherwise one bad page would destroy it everywhere.
// 2. Copies are checked oldest first, and a corrected page doesn't count. Otherwise a node would undo the correction.
// 3. Both sides are filtered by the same state, after the reads. Otherwise a deletion during the check would look like a difference.
// 4. A record that this node can't read proves nothing, and doesn't stop the trim. Otherwise one bad sector would fill the disk.
import { messageOf } from '../../../base/message-of.js';
import type { Entry } from '../../../core/effects.js';
import type { InstanceId } from '../../../core/ids.js';
import { InvariantBroken } from '../../../core/invariant.js';
import { pageIn } from '../../../state/format/batch.js';
import { type IdRange, maxId, minId, NO_ID, type PublicId } from '../../../state/format/public-id.js';
import { isHole, packPiece, rangeOfPage, type StreamInstance } from '../../../state/format/stream-page.js';
import { type StreamArchive, withoutDead } from '../../../state/stream-archive.js';
import { readFailure } from '../../errors.js';
import { without } from '../../ranges.js';
import { sleep } from '../../sleep.js';
import type { GroupComponents } from '../group-components.js';
import type { StoredLog } from '../kept-log/stored-log.js';
import { PIECE_MICROS, type Pieces, piecesIn, READ_BYTES, READ_INSTANCES, streamsIn } from './pieces.js';

/** What this component uses. */
interface Uses extends Pick<GroupComponents, 'budget' | 'clock' | 'fatal' | 'replicated' | 'trace'> {
  readonly pieces: Pieces;
  readonly storedLog: StoredLog;
  /** Commits a page that has the values of this copy, unless the archive has changed since `basis`. */
  correct(copy: OlderCopy, basis: PublicId): Promise<unknown>;
}

/** Records in this node's store that have all live values of a range. */
export interface OlderCopy extends IdRange {
  /** The first of those records. */
  readonly source: PublicId;
  readonly instances: readonly StreamInstance[];
}

/** The pause after a check that has failed. Doubles up to the maximum. */
const RETRY_MS = 250;
const RETRY_MS_MAX = 8000;
/** This many checks can fail in a row without a warning, because a change of master or a running cycle can refuse a correction. */
const SILENT_FAILURES_MAX = 3;

export class PageCheck {
  readonly #group: Uses;
  /** The archive has the live values of this node's records below `before`. A new object begins the check again. */
  #checked: { before: InstanceId } = { before: 0 };
  #failures = 0;

  constructor(group: Uses) {
    this.#group = group;
  }

  /** Called when the store was opened, a checkpoint was installed, or the group is closed. Ends a running check. */
  reset(): void {
    this.#checked = { before: 0 };
  }

  /** The records below this instance can be trimmed. Without pages, the retention alone protects the live values. */
  get checkedBefore(): InstanceId {
    return this.#group.replicated.features.archive?.range == null ? Infinity : this.#checked.before;
  }

  /** Advances `checkedBefore` to `end`, and corrects pages on the way. If that fails, it resolves after a pause. */
  async advanceTo(end: InstanceId): Promise<void> {
    const { clock, fatal, trace } = this.#group;
    const checked = this.#checked;
    try {
      while (checked === this.#checked && this.checkedBefore < end)
        checked.before = await this.#step(checked.before, end);
      this.#failures = 0;
    } catch (error) {
      if (error instanceof InvariantBroken) fatal(error);
      if (checked !== this.#checked) return;
      if (this.#failures >= SILENT_FAILURES_MAX)
        trace({ name: 'page-check-failed', level: 'warn', fields: { reason: messageOf(error) } });
      await sleep(clock, Math.min(RETRY_MS * 2 ** this.#failures++, RETRY_MS_MAX));
    }
  }

  /** Checks the next stored records from `from` on, and returns the instance after them. */
  async #step(from: InstanceId, end: InstanceId): Promise<InstanceId> {
    const { budget, replicated, storedLog } = this.#group;
    const stored = without(storedLog.ranges, storedLog.unreadable).find((range) => range.end > from);
    if (stored === undefined || stored.first > from) return Math.min(end, stored?.first ?? end);
    const next = replicated.metadata.marks.firstWithStreams(from);
    if (next > from) return Math.min(end, next);
    const entries = await storedLog.read(from, Math.min(READ_INSTANCES, Math.min(end, stored.end) - from), READ_BYTES);
    if (entries.length === 0) return from + 1;
    const originals: StreamInstance[] = [];
    const pages: OlderCopy[] = [];
    const { skipped } = replicated.metadata;
    for (const entry of entries) {
      if (budget.isOver) await budget.next();
      const original = streamsIn(entry, skipped.idOf(entry.instance));
      budget.spend((1 + original.values.length) * PIECE_MICROS);
      originals.push(original);
      pages.push(...copiesInPage(entry, original.instance));
    }
    const range = skipped.idsOf({ first: from, end: from + entries.length });
    for (const copy of [{ ...range, source: range.first, instances: originals }, ...pages]) await this.#check(copy);
    return from + entries.length;
  }

  /** Resolves when the archive has the values of this copy. Throws if a correction doesn't take effect. */
  async #check(copy: OlderCopy): Promise<void> {
    const { correct, replicated, trace } = this.#group;
    for (let corrected: PublicId | null = null; ; ) {
      const { archive } = replicated.features;
      if (archive === undefined || archive.range === null) return;
      const { changedAt } = archive;
      const range = { first: maxId(copy.first, archive.range.first), end: minId(copy.end, archive.range.end) };
      const moved = await this.#movedIn(archive, range);
      // Installing a checkpoint replaces the archive.
      if (archive !== replicated.features.archive) continue;
      const wrong = firstDifference(archive, { ...copy, ...range }, moved);
      if (wrong === null) return;
      // A move or an expiry during the reads can explain the difference.
      if (archive.changedAt !== changedAt) continue;
      const detail = `the page with instance ${wrong.first} differs from this node's older copy`;
      if (wrong.first === corrected) throw new Error(`${detail}, and has not been corrected yet`);
      trace({ name: 'page-differs', level: 'error', fields: { detail: `${detail}, which replaces it` } });
      await correct(wrong, changedAt);
      corrected = wrong.first;
    }
  }

  /** Returns what the current pages have in this range. A lost page has nothing. */
  async #movedIn(archive: StreamArchive, { first, end }: IdRange): Promise<readonly StreamInstance[]> {
    const { budget, pieces } = this.#group;
    const moved: StreamInstance[] = [];
    for (let next = first; next < end; ) {
      const [row] = archive.pagesFrom(next);
      if (row === undefined || row.first >= end) break;
      for (const piece of (await pieces.ofPage({ ...row, end: minId(row.end, end) }, next)) ?? []) {
        if (isHole(piece)) continue;
        if (budget.isOver) await budget.next();
        budget.spend((1 + piece.values.length) * PIECE_MICROS);
        moved.push(piece);
      }
      next = row.end;
    }
    return moved;
  }
}

/** Returns the parts of an entry's page between its holes. Throws needs-upgrade. */
function copiesInPage(entry: Entry, source: PublicId): readonly OlderCopy[] {
  let range: IdRange;
  try {
    const page = pageIn(entry.value.bytes);
    if (page === undefined) return [];
    range = rangeOfPage(page);
  } catch (error) {
    throw readFailure(source, error);
  }
  const copies: OlderCopy[] = [];
  let [first, instances] = [range.first, [] as StreamInstance[]];
  for (const piece of piecesIn(entry, source, range)) {
    if (!isHole(piece)) instances.push(piece);
    else {
      copies.push({ first, end: piece.first, source, instances });
      [first, instances] = [piece.end, []];
    }
  }
  return [...copies, { first, end: range.end, source, instances }];
}

/** Returns the part of the copy from the first id whose live values differ in `moved`, or null if none does. */
function firstDifference(archive: StreamArchive, copy: OlderCopy, moved: readonly StreamInstance[]): OlderCopy | null {
  const corrected = archive.correctedIn(copy.source);
  const counts = (id: PublicId) => isWithin(copy, id) && !corrected.some((range) => isWithin(range, id));
  const liveOf = (instances: readonly StreamInstance[]) =>
    instances
      .filter(({ instance }) => counts(instance))
      .map((item) => withoutDead(item, archive, new Map()))
      .filter(({ values }) => values.length > 0);
  const [own, theirs] = [liveOf(copy.instances), liveOf(moved)];
  let at = 0;
  while (at < own.length && isSame(own[at], theirs[at])) at++;
  const first = minId(own[at]?.instance ?? NO_ID, theirs[at]?.instance ?? NO_ID);
  if (first === NO_ID) return null;
  const end = corrected.reduce(
    (before, range) => (range.first > first ? minId(before, range.first) : before),
    copy.end,
  );
  return { ...copy, first, end, instances: own.slice(at).filter(({ instance }) => instance < end) };
}

function isWithin({ first, end }: IdRange, id: PublicId): boolean {
  return first <= id && id < end;
}

/** Leaves out the checksums, because a restore gives the originals new ones. */
function isSame(one: StreamInstance | undefined, other: StreamInstance | undefined): boolean {
  if (one === undefined || other === undefined) return false;
  return packPiece({ ...one, checksum: 0 }).equals(packPiece({ ...other, checksum: 0 }));
}
