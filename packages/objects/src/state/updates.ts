// Decides whether an update may change the shared objects: only if nothing that it has read was changed since. A server
// whose update was refused gets a reservation, because otherwise a server near the master would always be faster.
import {
  type Counters,
  type InstanceId,
  type Millis,
  type Rejected,
  RowFormat,
  Table,
  type Tables,
} from 'paxmesh/feature';
import { type Path, wasRead } from './paths.js';
import { RESERVATION_MS, type Update } from './update-command.js';

/** The paths that one update has changed. */
interface Changed {
  readonly instance: InstanceId;
  readonly paths: readonly Path[];
}

/** An update that is based on an older state is refused. */
const KNOWN_PATHS = 20_000;
/** Longest reservation, for functions that take long. */
const RESERVATION_MS_MAX = 10_000;

/** While it lasts, others cannot change what this server has read. */
interface Reservation {
  /** Identifies the server's process. */
  readonly by: string;
  /** The lowest one is current. */
  readonly place: number;
  readonly reads: readonly Path[];
  /** In the group's time. */
  readonly endsAtMs: Millis;
  /** Its length, once it is current. */
  readonly lastsMs: Millis;
}

const NO_RESERVATION: Reservation = { by: '', place: 0, reads: [], endsAtMs: 0, lastsMs: 0 };
export const RESERVATION_FORMAT = new RowFormat<Reservation>({
  place: null,
  reads: null,
  endsAtMs: null,
  lastsMs: null,
});

/** The functions have to run again. */
const OUTDATED = {
  rejected: 'something that this update has read was changed',
  code: 'precondition-failed',
} as const;

export class Updates {
  readonly reservations: Table<Reservation>;
  readonly #numbers: Counters;
  #inOrder: readonly Reservation[] = [];
  /** The last changes, oldest first. Each node keeps its own: they are not part of the state. */
  #recent: Changed[] = [];
  #pathCount = 0;
  /** All later changes are in the list. */
  #knownAfter: InstanceId = -1;

  constructor(tables: Tables, numbers: Counters, rowSet: () => void) {
    this.#numbers = numbers;
    this.reservations = new Table<Reservation>(tables, {
      kind: 'turn',
      format: RESERVATION_FORMAT,
      blank: NO_RESERVATION,
      nameIn: 'by',
      rowSet,
      moved: (former, next) => {
        const others = this.#inOrder.filter((each) => each !== former);
        this.#inOrder = (next === undefined ? others : [...others, next]).sort((one, other) => one.place - other.place);
      },
    });
  }

  /** The last instance that has changed an object, or after which a snapshot has replaced the state. */
  get changedAt(): InstanceId {
    return this.#recent.at(-1)?.instance ?? this.#knownAfter;
  }

  /** Returns whether anything that was read after instance `base` has changed since. */
  isOutdated(base: InstanceId, reads: ReadonlySet<Path>): boolean {
    if (base < this.#knownAfter) return true;
    for (let at = this.#recent.length - 1; at >= 0; at--) {
      const { instance, paths } = this.#recent[at] as Changed;
      if (instance <= base) return false;
      if (paths.some((path) => wasRead(path, reads))) return true;
    }
    return false;
  }

  /** Returns the current reservation if this server has a later one, or null. */
  ahead(by: string): Pick<Reservation, 'place' | 'lastsMs'> | null {
    const [current] = this.#inOrder;
    return current !== undefined && current.by !== by && this.reservations.get(by) !== undefined ? current : null;
  }

  /** Returns null if the update can take effect. Otherwise, its server gets a reservation. */
  admit(
    { by, reads, runMs = 0 }: Update,
    isOutdated: boolean,
    changed: readonly Path[],
    timeMs: Millis,
  ): Rejected | null {
    if (this.#inOrder[0] !== undefined && timeMs >= this.#inOrder[0].endsAtMs)
      this.#endReservation(this.#inOrder[0], timeMs);
    const [current] = this.#inOrder;
    const own = this.reservations.get(by);
    const protectedPaths = current === undefined || current === own ? null : new Set(current.reads);
    const isBlocked = protectedPaths !== null && changed.some((path) => wasRead(path, protectedPaths));
    if (!isBlocked && !isOutdated) {
      if (own !== undefined) this.#endReservation(own, timeMs);
      return null;
    }
    const place = own?.place ?? this.#numbers.next('place');
    // The functions run again in this time, and then the update is sent.
    const lastsMs = Math.min(RESERVATION_MS + 2 * runMs, RESERVATION_MS_MAX);
    this.reservations.set(by, { by, place, reads, endsAtMs: own?.endsAtMs ?? timeMs + lastsMs, lastsMs });
    // The server with the current reservation sends its update soon.
    return isBlocked ? { ...OUTDATED, canWait: true } : OUTDATED;
  }

  #endReservation({ by }: Reservation, timeMs: Millis): void {
    const isCurrent = this.#inOrder[0]?.by === by;
    this.reservations.set(by, undefined);
    const [next] = this.#inOrder;
    if (isCurrent && next !== undefined) this.reservations.set(next.by, { ...next, endsAtMs: timeMs + next.lastsMs });
  }

  /** Called when a member has changed: with its path, and that of the names around it if it was added or deleted. */
  add(instance: InstanceId, paths: readonly Path[]): void {
    this.#recent.push({ instance, paths });
    this.#pathCount += paths.length;
    if (this.#pathCount <= KNOWN_PATHS * 2) return;
    // Drops half of them, because that copies the list.
    const dropped = this.#recent.splice(0, Math.ceil(this.#recent.length / 2));
    this.#knownAfter = dropped.at(-1)?.instance ?? this.#knownAfter;
    this.#pathCount = this.#recent.reduce((sum, each) => sum + each.paths.length, 0);
  }

  /** Called when a snapshot has replaced the state after this instance. */
  beginAfter(instance: InstanceId): void {
    this.#recent = [];
    this.#pathCount = 0;
    this.#knownAfter = instance;
  }
}
