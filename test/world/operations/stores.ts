// Reads and changes the stores on the simulated disks, as the offline commands do.
import { randomBytes } from 'node:crypto';
import { holesIn } from '../../../src/engine/group/kept-log/gaps.js';
import { type InstanceRange, type LogRecord, type LogStore, WHOLE_STORE } from '../../../src/engine/log-store.js';
import {
  copyGroup,
  type Gathered,
  gather,
  planGathering,
  type Source,
} from '../../../src/engine/offline/gather-groups.js';
import { founderPlacementWrites } from '../../../src/engine/offline/new-cluster.js';
import { planRecovery, type RecoveryOptions } from '../../../src/engine/offline/recover-group.js';
import { MAIN, nameOf } from '../../../src/state/system/groups.js';
import { createStore } from '../../../src/store/open-store.js';
import { marksIn } from '../kept-values.js';
import type { LossyDisk } from '../lossy-disk.js';
import type { Operator } from '../operator.js';

const READ_BYTES = 4 * 1024 * 1024;
/** It lies in the first block. */
const DAMAGED_BYTE = 10;

/** What a store has of the groups with one name. */
export interface StoredLog {
  /** The values that a node could read from it, including one that's still a vote. */
  readonly marks: Set<string>;
  /** Instances that count as a hole although they have a chosen record. */
  readonly hidden: number[];
  /** Instances that have no record although they don't count as a hole. */
  readonly absent: number[];
}

/** Records by the id of their group. */
export type StoredValues = ReadonlyMap<string, readonly LogRecord[]>;

const storeOn = (disk: LossyDisk, node: string): Promise<LogStore> =>
  createStore('embedded:simulated', { node, allowUnsafe: true, disk });

/** Returns what the store of a server has, by the name of the group. The server can keep running, because reads take no simulated time. */
export async function readStore(operator: Operator, id: string): Promise<ReadonlyMap<string, StoredLog>> {
  const store = await storeOn(operator.diskOf(id), id);
  const logs = new Map<string, StoredLog>();
  await store.inspect();
  for (const group of await store.groups()) {
    const log = logs.get(nameOf(group)) ?? { marks: new Set(), hidden: [], absent: [] };
    logs.set(nameOf(group), log);
    const { detached = [], firstKept, last, variables } = await store.load(group, Number.MAX_SAFE_INTEGER);
    for (const range of [...detached, { first: firstKept, end: (last?.instance ?? -1) + 1 }])
      await readRange(store, group, range, holesIn(variables), log);
  }
  await store.close();
  return logs;
}

/** Returns the records of each group from the given instance on, including votes, or else only its last one. */
export async function readRecordsFrom(
  operator: Operator,
  id: string,
  firsts: ReadonlyMap<string, number>,
): Promise<StoredValues> {
  const store = await storeOn(operator.diskOf(id), id);
  const logs = new Map<string, readonly LogRecord[]>();
  await store.inspect();
  for (const group of await store.groups()) {
    const last = (await store.load(group, Number.MAX_SAFE_INTEGER)).last?.instance ?? -1;
    const records: LogRecord[] = [];
    for (let next = firsts.get(group) ?? last; next <= last; ) {
      const read = await store.read(group, next, last + 1 - next, READ_BYTES);
      records.push(...read);
      next += Math.max(1, read.length);
    }
    logs.set(group, records);
  }
  await store.close();
  return logs;
}

async function readRange(
  store: LogStore,
  group: string,
  range: InstanceRange,
  holes: readonly InstanceRange[],
  log: StoredLog,
): Promise<void> {
  const isHole = (instance: number) => holes.some(({ first, end }) => first <= instance && instance < end);
  for (let next = range.first; next < range.end; ) {
    const records = await store.read(group, next, range.end - next, READ_BYTES);
    if (records.length === 0 && !isHole(next)) log.absent.push(next);
    for (const { instance, chosen, value } of records) {
      if (!isHole(instance))
        for (const mark of marksIn(Buffer.from(value.bytes).toString('latin1'))) log.marks.add(mark);
      else if (chosen) log.hidden.push(instance);
    }
    next += Math.max(1, records.length);
  }
}

/** Flips a bit in each checkpoint of a group, while the server runs. */
export function damageCheckpoints(operator: Operator, id: string, group: string): void {
  const prefix = `checkpoints/${Buffer.from(`${group}.`).toString('hex')}`;
  const files = [...operator.diskOf(id).files].filter(([path]) => path.startsWith(prefix));
  operator.scene.check(files.length > 0, `${id} has no checkpoint of ${group}`);
  operator.tell(`a bit flips in the checkpoint of ${group} on ${id}`);
  for (const [, bytes] of files) bytes.writeUint8(bytes.readUint8(DAMAGED_BYTE) ^ 1, DAMAGED_BYTE);
}

/** Does what `paxmesh recover --yes-lose-data` does. With `from`, it collects the stores of these servers in an empty one. */
export async function recoverStore(operator: Operator, self: string, from: readonly string[]): Promise<void> {
  const { cluster, simulation } = operator.scene;
  const sources: Source[] = [];
  for (const id of from) {
    const store = await storeOn(operator.diskOf(id), id);
    sources.push({ store, identity: (await store.inspect()).identity });
  }
  if (from.length > 0) simulation.nodes.replaceDisk(cluster.node(self));
  const store = await storeOn(operator.diskOf(self), self);
  const { identity } = await store.open();
  const atMs = Date.now();
  const optionsOf = () => ({ self, storeId: identity, url: null, newGid: randomBytes(8).toString('hex'), atMs });
  const groups = await (from.length > 0
    ? planGathering(sources, optionsOf, (error) => operator.scene.fail(error))
    : planInPlace({ store, identity }, optionsOf));
  const main = groups.find(({ recovery }) => recovery.group === MAIN) as Gathered;
  const others = groups.filter((each) => each !== main);
  const recovered = others.map(({ recovery }) => ({ id: recovery.group, at: recovery.after.version }));
  const placements = founderPlacementWrites(recovered, self, main.recovery.writes);
  if (from.length > 0) for (const group of groups) await copyGroup(group, store);
  await store.commit([
    { group: WHOLE_STORE, writes: [{ type: 'votes-lost', detail: null }] },
    ...groups.map(({ recovery: { group, writes } }) => ({
      group,
      writes: group === MAIN ? [...writes, ...placements] : writes,
    })),
  ]);
  for (const each of [store, ...sources.map((source) => source.store)]) await each.close();
}

async function planInPlace(source: Source, optionsOf: () => RecoveryOptions): Promise<readonly Gathered[]> {
  const groups: Gathered[] = [];
  for (const group of new Set([MAIN, ...(await source.store.groups())])) {
    // If `main` gets a new id, so do all groups.
    const recovery = await planRecovery(source.store, group, { ...optionsOf(), isCopy: group !== MAIN });
    if (recovery !== null) groups.push(await gather(source, recovery));
  }
  return groups;
}
