// Keeps the groups on this node whose state its app reads from memory. `main` lists the node as a reader of each, which makes
// it an observer whenever it has no other place, so the group stays here without a gap when it moves.
import type { GroupId, Millis, NodeId } from '../../core/ids.js';
import { GROUPS } from '../../state/format/batch.js';
import { jsonDraft } from '../../state/state-machine.js';
import { type AddedGroup, type GroupsCommand, idsOf } from '../../state/system/groups.js';
import type { Group } from '../group/group.js';
import type { Clock, Timer } from '../ports.js';

/** A copy is expensive, so a group stays for this long after its last use, and after a restart. */
const UNUSED_MS: Millis = 600_000;
const LOOK_MS: Millis = 10_000;
/** More uses in this time have no effect. */
const REPEAT_MS: Millis = 500;

interface Uses {
  readonly self: NodeId;
  readonly clock: Clock;
  readonly timeoutMs: Millis;
  main(): Group;
}

export class Readers {
  readonly #node: Uses;
  readonly #startedAt: Millis;
  readonly #usedAt = new Map<string, Millis>();
  readonly #proposing = new Set<GroupId>();
  #timer: Timer | null = null;
  #closed = false;

  constructor(node: Uses) {
    this.#node = node;
    this.#startedAt = node.clock.now();
  }

  /** Must be called again and again while the app needs the group, which also repeats whatever has failed. */
  use(name: string): void {
    const { self, clock } = this.#node;
    if (clock.now() - (this.#usedAt.get(name) ?? Number.NEGATIVE_INFINITY) < REPEAT_MS) return;
    const group = this.#groups.find((added) => added.name === name);
    if (group === undefined) return;
    this.#usedAt.set(name, clock.now());
    if (!group.readers?.includes(self) && !idsOf(group.places ?? [], 'observer').includes(self))
      this.#propose(group, true);
  }

  /** Called when the list in `main` may have changed. */
  changed(): void {
    if (!this.#closed) this.#timer ??= this.#node.clock.after(LOOK_MS, () => this.#look());
  }

  close(): void {
    this.#closed = true;
    this.#timer?.cancel();
  }

  #look(): void {
    const { self, clock } = this.#node;
    const read = this.#groups.filter(({ readers }) => readers?.includes(self));
    for (const group of read) {
      if (clock.now() - (this.#usedAt.get(group.name) ?? this.#startedAt) >= UNUSED_MS) this.#propose(group, false);
    }
    this.#timer = null;
    if (read.length > 0) this.changed();
  }

  #propose({ id }: AddedGroup, reads: boolean): void {
    const { self: node, main, timeoutMs } = this.#node;
    if (this.#proposing.has(id)) return;
    this.#proposing.add(id);
    const done = () => this.#proposing.delete(id);
    const command: GroupsCommand = { op: 'read', id, node, reads };
    main().proposals.submitSystem(GROUPS, jsonDraft(command), timeoutMs).then(done, done);
  }

  get #groups(): readonly AddedGroup[] {
    return this.#node.main().replicated.groups.list.added;
  }
}
