// Draws commits from a seed, and models what a store must contain after them.
import assert from 'node:assert/strict';
import { type Ballot, compareBallots, NO_BALLOT } from '../../core/ballot.js';
import type { RecordWrite } from '../../core/effects.js';
import type { GroupId, InstanceId } from '../../core/ids.js';
import { Random } from '../../core/random.js';
import { firstAfter, type GroupWrites, type LogStore, type StoreWrite } from '../../engine/log-store.js';

interface ModelGroup {
  promised: Ballot;
  first: InstanceId;
  readonly records: Map<InstanceId, string>;
  readonly variables: Map<string, string>;
}

/** What a store holds after a list of commits. */
export class Model {
  readonly #groups = new Map<GroupId, ModelGroup>();

  apply(batch: readonly GroupWrites[]): void {
    for (const { group: name, writes } of batch) for (const write of writes) this.#apply(this.#group(name), write);
  }

  get groups(): readonly GroupId[] {
    return [...this.#groups.keys()];
  }

  /** The id of the value at an instance. */
  valueAt(group: GroupId, instance: InstanceId): string | undefined {
    return this.#groups.get(group)?.records.get(instance);
  }

  /** Returns a text with everything that a reader can see. */
  digest(): string {
    const lines = [...this.#groups].map(([name, { promised, first, records, variables }]) => {
      const log = [...records].filter(([instance]) => instance >= first).sort(([a], [b]) => a - b);
      return `${name} ${promised.round}.${promised.node} from ${first} ${JSON.stringify(log)} ${JSON.stringify([...variables].sort())}`;
    });
    return lines.sort().join('\n');
  }

  #group(name: GroupId): ModelGroup {
    const group = this.#groups.get(name) ?? { promised: NO_BALLOT, first: 0, records: new Map(), variables: new Map() };
    this.#groups.set(name, group);
    return group;
  }

  #apply(group: ModelGroup, write: StoreWrite): void {
    if (write.type === 'promise') {
      if (compareBallots(write.ballot, group.promised) > 0) group.promised = write.ballot;
    } else if (write.type === 'record') {
      if (write.instance >= group.first) group.records.set(write.instance, write.value.id);
    } else if (write.type === 'variable') group.variables.set(write.name, write.json);
    else group.first = firstAfter(group.first, write);
  }
}

const BLOCKS = 2;
const blockOf = (name: string, index: number): Uint8Array => new TextEncoder().encode(`${name}/${index} `.repeat(300));

/** Writes the blocks of a checkpoint. Returns the commit that makes it valid. */
export async function writeCheckpoint(store: LogStore, name: string): Promise<GroupWrites[]> {
  for (let index = 0; index < BLOCKS; index++) await store.putBlock('main', name, index, blockOf(name, index));
  return [{ group: 'main', writes: [{ type: 'variable', name: 'checkpoint', json: name }] }];
}

async function checkCheckpoint(store: LogStore, name: string): Promise<void> {
  for (let index = 0; index < BLOCKS; index++) {
    const block = await store.readBlock('main', name, index);
    assert.ok(block !== null, `block ${index} of checkpoint ${name} is missing`);
    assert.equal(Buffer.compare(block, blockOf(name, index)), 0);
  }
}

/** Returns the same text for a store. Fails when the store reports damage, or when a block of the checkpoint is missing. */
export async function digestOf(store: LogStore): Promise<string> {
  const model = new Model();
  for (const name of await store.groups()) {
    const { promised, firstKept, last, variables, damage } = await store.load(name);
    assert.deepEqual(damage, [], `group ${name}`);
    const checkpoint = variables.get('checkpoint');
    if (checkpoint !== undefined) await checkCheckpoint(store, checkpoint);
    const writes: StoreWrite[] = [
      { type: 'promise', ballot: promised },
      { type: 'begin', instance: firstKept },
    ];
    for (const [variable, json] of variables) writes.push({ type: 'variable', name: variable, json });
    const count = (last?.instance ?? firstKept - 1) - firstKept + 1;
    for (let next = firstKept; next < firstKept + count; ) {
      const records = await store.read(name, next, 1000, 1e9);
      assert.ok(records.length > 0, `instance ${next} of group ${name} cannot be read`);
      for (const record of records) {
        assert.equal(new TextDecoder().decode(record.value.bytes.subarray(0, 20)).trimEnd(), record.value.id);
        writes.push({ type: 'record', ...record });
      }
      next += records.length;
    }
    model.apply([{ group: name, writes }]);
  }
  return model.digest();
}

/** Draws commits like those of a node with several groups: votes, learned values, variables, large values, jumps after a checkpoint. */
export class Workload {
  readonly #random: Random;
  readonly #next = new Map<GroupId, InstanceId>();
  /** After a jump, the log grows backward from here. */
  readonly #lacksBelow = new Map<GroupId, InstanceId>();
  #round = 0;

  constructor(seed: number) {
    this.#random = new Random(seed);
  }

  /** Group 'idle' is written to at the beginning only, so that it would keep old segments. */
  next(commit: number): GroupWrites[] {
    const groups = commit < 5 ? ['main', 'idle'] : this.#random.below(4) === 0 ? ['main', 'other'] : ['main'];
    return groups.map((group) => ({ group, writes: this.#writes(group, commit) }));
  }

  /** True once in `times` calls. */
  isTime(times: number): boolean {
    return this.#random.below(times) === 0;
  }

  /** Returns trims as a commit. */
  trim(): GroupWrites[] {
    return [...this.#next].flatMap(([group, next]) => {
      const instance = next - 1 - this.#random.below(8);
      return group === 'idle' || instance <= 0 ? [] : [{ group, writes: [{ type: 'begin', instance }] }];
    });
  }

  #take(group: GroupId): InstanceId {
    const instance = this.#next.get(group) ?? 0;
    this.#next.set(group, instance + 1);
    return instance;
  }

  #writes(group: GroupId, commit: number): StoreWrite[] {
    const writes: StoreWrite[] = [];
    const kind = this.#random.below(20);
    let instance = this.#next.get(group) ?? 0;
    if (kind < 4) writes.push({ type: 'promise', ballot: { round: ++this.#round, node: 'a' } });
    if (kind === 4) writes.push({ type: 'variable', name: 'master', json: String(++this.#round) });
    // The open instance is voted on again.
    if (kind === 5 && instance > 0) instance--;
    // Too large to be repeated in each segment.
    if (group === 'idle' && commit === 4) return [this.#record(group, this.#take(group), 70_000)];
    if (kind === 6 && instance > 20) {
      instance += 5;
      writes.push({ type: 'begin', instance });
      this.#lacksBelow.set(group, instance);
    }
    const before = this.#lacksBelow.get(group) ?? 0;
    // Has no effect after a trim.
    if (kind > 8 && kind < 14 && before >= 4) {
      writes.push({ type: 'extend', instance: before - 4, before });
      for (let older = before - 4; older < before; older++) writes.push(this.#record(group, older, 60));
      this.#lacksBelow.set(group, before - 4);
    }
    const count = kind === 7 ? 30 : 1;
    for (let i = 0; i < count; i++) writes.push(this.#record(group, instance++, kind === 8 ? 9000 : 60));
    this.#next.set(group, instance);
    return writes;
  }

  #record(group: GroupId, instance: InstanceId, bytes: number): RecordWrite {
    const id = `${group[0]}${instance}/${++this.#round}`;
    const value = { id, bytes: new TextEncoder().encode(id.padEnd(bytes)) };
    const ballot = { round: this.#round, node: 'a' };
    return { type: 'record', instance, ballot, chosen: false, checksum: instance, value };
  }
}

/** Commits that continue after a crash. */
export class CommitRun {
  readonly #workload: Workload;
  readonly #model = new Model();
  #commit = 0;
  /** May be in the store or not. */
  #underWay: readonly GroupWrites[] = [];
  /** What a reader may find: the last commit counts or not. */
  allowed: readonly string[] = [this.#model.digest()];

  constructor(workload: Workload) {
    this.#workload = workload;
  }

  /** Opens the store, compares its content and commits until something fails. Returns the failure. */
  async go(store: LogStore, commits: number): Promise<unknown> {
    try {
      await store.open();
      await mustHold(store, this.allowed);
      await this.#write(store, this.#underWay);
    } catch (error) {
      return error;
    }
    try {
      for (const end = this.#commit + commits; this.#commit < end; ) await this.#next(store, this.#commit++);
      await store.close();
      return null;
    } catch (error) {
      return error;
    } finally {
      const without = this.#model.digest();
      this.#model.apply(this.#underWay);
      this.allowed = [without, this.#model.digest()];
    }
  }

  async #next(store: LogStore, commit: number): Promise<void> {
    if (this.#workload.isTime(10)) {
      await this.#write(store, this.#workload.trim());
      // The commit has moved the beginnings. This gives the space back.
      await store.trim('main', 0);
    } else await this.#write(store, this.#workload.next(commit));
    if (commit % 40 === 39) {
      await this.#write(store, await writeCheckpoint(store, `c${commit}`));
      await store.dropCheckpoint('main', `c${commit - 40}`);
    }
    if (this.#workload.isTime(20)) await store.open();
  }

  async #write(store: LogStore, batch: readonly GroupWrites[]): Promise<void> {
    this.#underWay = batch;
    await store.commit(batch);
    this.#model.apply(batch);
    this.#underWay = [];
  }
}

export async function mustHold(store: LogStore, allowed: readonly string[]): Promise<void> {
  const found = await digestOf(store);
  assert.ok(allowed.includes(found), `found\n${found}\ninstead of\n${allowed.join('\nor\n')}`);
}
