// A node's disk. It has the files of the production store, and keeps what each commit to them contains, for the checkers. An observer
// sees every write before it is applied.
import { basename, dirname, extname } from 'node:path';
import { type Ballot, compareBallots, NO_BALLOT } from '../../../src/core/ballot.js';
import type { RecordWrite } from '../../../src/core/effects.js';
import type { GroupId, InstanceId, NodeId, StoreId } from '../../../src/core/ids.js';
import type { Random } from '../../../src/core/random.js';
import { FORGOTTEN_VARIABLE } from '../../../src/engine/group/kept-log/kept-log.js';
import {
  blocksOf,
  CHECKPOINT_VARIABLE,
  checkpointOf,
  NO_CHECKPOINT,
} from '../../../src/engine/group/storage/checkpoint.js';
import {
  type BeginWrite,
  beginningAfter,
  type GroupWrites,
  type InstanceRange,
  type StoreWrite,
} from '../../../src/engine/log-store.js';
import { SECTOR_BYTES } from '../../../src/store/segments/bad-sectors.js';
import { decodeBlock, ENCODED_BYTES_MAX } from '../../../src/store/segments/block.js';
import { slotOf } from '../../../src/store/segments/block-files.js';
import { type DiskEvent, type DiskFile, missing, type OpenMode } from '../../../src/store/segments/disk.js';
import type { Entry } from '../../../src/store/segments/frame.js';
import { MemoryDisk, MemoryFile, MemoryFiles } from '../../../src/store/segments/memory-disk.js';
import { segmentNumbers } from '../../../src/store/segments/segment.js';
import { readError, sectorsIn } from '../../simulated-ports/read-errors.js';
import { findItem, framesOf } from '../../store/segment-files.js';

/** What a disk holds of one group at this moment. */
export interface DiskView {
  readonly identity: StoreId;
  readonly promised: Ballot;
  /** The last instance inside the valid checkpoint, or -1. */
  readonly checkpoint: InstanceId;
  /** The group has left the node, which has deleted its copy and has no new one. */
  readonly isDeleted: boolean;
  record(instance: InstanceId): Pick<RecordWrite, 'ballot' | 'chosen' | 'value'> | undefined;
  /** Whether the instance is in the log or inside the checkpoint. */
  holds(instance: InstanceId): boolean;
  /** Whether all blocks of the checkpoint can be read. */
  isIntact(): boolean;
}

export interface DiskObserver {
  /** Called before the write is applied. */
  readonly onWrite: (group: GroupId, write: StoreWrite, disk: DiskView) => void;
  /** Called before the node trims its log. */
  readonly onTrim: (group: GroupId, before: InstanceId, disk: DiskView) => void;
  /** Called after all writes of a commit were applied. */
  readonly onCommitted: (group: GroupId, writes: readonly StoreWrite[], disk: DiskGroup) => void;
}

export interface DiskCopy {
  readonly files: MemoryFiles;
  readonly groups: readonly (readonly [GroupId, DiskGroup])[];
}

export function namesCheckpoint(write: StoreWrite): boolean {
  return write.type === 'variable' && write.name === CHECKPOINT_VARIABLE;
}

export class SimDisk {
  files = new MemoryFiles();
  identity: StoreId;
  /** Set to a reason, every opening and write is refused with it. */
  unusable: string | null = null;
  isFull = false;
  /** Until then the node may believe that it is. */
  fullUntil = 0;
  /** The last commit that reached the disk has not been reported as written. */
  isCommitting = false;
  /** Factor for the duration of a flush. */
  slowness = 1;
  /** While set, all reads fail. */
  failsReads = false;
  /** When the last such outage ends. */
  readsFailedUntil = Number.NEGATIVE_INFINITY;
  /** While set, only reads that bypass the page cache notice a bad sector. */
  isCached = false;
  /** Whether it ever had a bad sector. */
  hasDecayed = false;
  /** The positions of each file's bad sectors. */
  readonly #badSectors = new WeakMap<MemoryFile, Set<number>>();
  /** The paths of the files that were damaged on purpose, including those that have been deleted since. */
  readonly #damagedFiles = new Set<string>();
  readonly #observer: DiskObserver;
  readonly #groups = new Map<GroupId, DiskGroup>();

  constructor(node: NodeId, observer: DiskObserver = { onWrite() {}, onTrim() {}, onCommitted() {} }) {
    this.identity = `store-of-${node}`;
    this.#observer = observer;
  }

  /** Everything is gone, and the next process makes another store. */
  wipe(identity: StoreId): void {
    this.identity = identity;
    this.files = new MemoryFiles();
    for (const group of this.#groups.values()) group.clear();
  }

  /** Returns a copy of everything, for `restore`. It has zeros in place of bad sectors. */
  copy(): DiskCopy {
    const files = new MemoryFiles();
    for (const [path, file] of this.files) {
      const copy = new MemoryFile();
      copy.write(file.read(0, file.size), 0);
      for (const at of this.#badSectors.get(file) ?? [])
        copy.write(Buffer.alloc(Math.min(SECTOR_BYTES, file.size - at)), at);
      files.set(path, copy);
    }
    return { files, groups: [...this.#groups].map(([group, view]) => [group, view.copy()]) };
  }

  restore({ files, groups }: DiskCopy): void {
    this.files = files;
    for (const view of this.#groups.values()) view.clear();
    for (const [group, view] of groups) this.view(group).restore(view);
  }

  /** The commit is on the disk. */
  apply(batch: readonly GroupWrites[]): void {
    for (const { group, writes } of batch) {
      const view = this.view(group);
      const trim = trimIn(writes);
      if (trim !== undefined && trim.instance > view.oldest) this.#observer.onTrim(group, trim.instance, view);
      for (const write of writes) {
        if (write !== trim) this.#observer.onWrite(group, write, view);
        view.apply(write);
      }
      if (!view.isDeleted) this.#observer.onCommitted(group, writes, view);
    }
  }

  view(group: GroupId): DiskGroup {
    let view = this.#groups.get(group);
    if (view === undefined) {
      view = new DiskGroup(this, group);
      this.#groups.set(group, view);
    }
    return view;
  }

  /** Flips a bit in the newest item that matches. */
  async damage(matches: (entry: Entry) => boolean): Promise<void> {
    const item = await findItem(new MemoryDisk(this.files), matches);
    if (item === null) return;
    this.flip(item.path, item.start + Math.floor(item.entry.length / 2));
    this.#markDamaged(item.entry);
  }

  #markDamaged({ kind, group, instance }: Entry): void {
    if (kind === 'record') this.view(group).damaged.add(instance);
  }

  /** Makes the sector with the newest item that matches unreadable. */
  async breakSectorOf(matches: (entry: Entry) => boolean): Promise<void> {
    const item = await findItem(new MemoryDisk(this.files), matches);
    if (item !== null) this.#breakSector(item.path, item.start);
  }

  /**
   * Makes a random sector unreadable, and returns its file, or null if there's none. It's never one that commits still write to,
   * or the first one of the newest segment, without which a young store can't be opened at all.
   */
  decay(random: Random): string | null {
    const newest = this.#segments.at(-1);
    const sectors = [...this.files].flatMap(([path, { size }]) => {
      const all = sectorsIn(0, path === 'watermark' ? 0 : size);
      return (path === newest ? all.slice(1, -1) : all).map((position) => ({ path, position }));
    });
    const sector = sectors[random.below(Math.max(1, sectors.length))];
    if (sector !== undefined) this.#breakSector(sector.path, sector.position);
    return sector?.path ?? null;
  }

  #breakSector(path: string, position: number): void {
    const file = this.files.get(path) as MemoryFile;
    this.hasDecayed = true;
    this.#damagedFiles.add(path);
    this.#badSectors.set(file, new Set([...(this.#badSectors.get(file) ?? []), ...sectorsIn(position, 1)]));
  }

  /** Reads a file as a process does. */
  read(file: MemoryFile, position: number, length: number, isUncached = false): Buffer {
    const bytes = file.read(position, length);
    const bad = this.isCached && !isUncached ? undefined : this.#badSectors.get(file);
    if (this.failsReads || (bad && sectorsIn(position, bytes.length).some((at) => bad.has(at)))) throw readError();
    return bytes;
  }

  get #segments(): readonly string[] {
    return [...this.files.keys()].filter((path) => path.endsWith('.segment')).sort();
  }

  /**
   * Deletes the newest segment of the log. The only one stays, because a node does not start without any. So does one that might only have
   * an interrupted commit: losing that is like a crash before the write, but the views would still show it.
   */
  loseEnd(): void {
    const segments = this.#segments;
    if (segments.length <= 1 || this.isCommitting) return;
    const former = new MemoryDisk(new MemoryFiles(this.files));
    this.files.delete(segments.at(-1) ?? '');
    // Reading from memory ends before the next event.
    void framesOf(former, segmentNumbers(segments).at(-1) ?? 0).then((frames) => {
      for (const entry of frames.flatMap(({ entries }) => entries ?? [])) this.#markDamaged(entry);
    });
  }

  /** Flips a bit in a block of a checkpoint, or deletes the block. */
  damageBlock(group: GroupId, random: Random): boolean {
    const paths = this.blockFiles(group);
    const path = paths[random.below(Math.max(1, paths.length))];
    if (path === undefined) return false;
    const [name, index] = [basename(path, extname(path)), random.below(3)];
    const { position } = slotOf(group, name, index);
    // A small checkpoint doesn't use every slot.
    if (this.hasBlock(group, name, index)) this.#damagedFiles.add(path);
    if (random.below(2) === 0) this.flip(path, position + 10);
    else this.files.get(path)?.write(Buffer.alloc(ENCODED_BYTES_MAX), position);
    return true;
  }

  /** Whether the files have this block of a checkpoint, with the right checksum. */
  hasBlock(group: GroupId, name: string, index: number): boolean {
    const { path, position } = slotOf(group, name, index);
    const block = this.files.get(path)?.read(position, ENCODED_BYTES_MAX);
    return block !== undefined && decodeBlock({ group, name, index }, block) !== null;
  }

  /** The files with the checkpoints of a group, or only with those of one instance. */
  blockFiles(group: GroupId, instance?: InstanceId): string[] {
    const directory = dirname(slotOf(group, 'c', 0).path);
    const prefix = instance === undefined ? `${directory}/` : `${directory}/${instance}-`;
    return [...this.files.keys()].filter((path) => path.startsWith(prefix));
  }

  /** Whether this file got a bad sector or a damaged block. */
  wasDamaged(path: string): boolean {
    return this.#damagedFiles.has(path);
  }

  /** Flips a bit. */
  flip(path: string, position: number): void {
    const file = this.files.get(path);
    const [byte] = file?.read(position, 1) ?? [];
    if (byte !== undefined) file?.write(Buffer.of(byte ^ 1), position);
  }
}

type Flush = (write: () => Promise<void>, batch: readonly GroupWrites[]) => Promise<void>;

/** The disk as one process sees it. `flush` is called for each commit: it may take time or fail before and after the write. */
export class CommitDisk extends MemoryDisk {
  readonly #disk: SimDisk;
  readonly #flush: Flush;

  constructor(disk: SimDisk, flush: Flush = (write) => write()) {
    super(disk.files);
    this.#disk = disk;
    this.#flush = flush;
  }

  override async lock(): Promise<readonly DiskEvent[]> {
    this.#mustBeUsable();
    return super.lock();
  }

  #mustBeUsable(): void {
    if (this.#disk.unusable !== null) throw new Error(this.#disk.unusable);
  }

  override async open(path: string, mode: OpenMode): Promise<DiskFile> {
    const file = await super.open(path, mode);
    const write: DiskFile['write'] = async (bytes, position, batch = []) => {
      this.#mustBeUsable();
      if (batch.length === 0) return file.write(bytes, position);
      await this.#flush(async () => {
        await file.write(bytes, position, batch);
        this.#disk.apply(batch);
      }, batch);
    };
    const opened = this.files.get(path) as MemoryFile;
    return { ...file, write, read: async (position, length) => this.#disk.read(opened, position, length) };
  }

  async readUncached(path: string, position: number, length: number): Promise<Buffer> {
    const file = this.files.get(path);
    if (file === undefined) throw missing(path);
    return this.#disk.read(file, position, length, true);
  }
}

/** What was committed to one group. */
export class DiskGroup implements DiskView {
  promised: Ballot = NO_BALLOT;
  /** Where the log begins and ends. */
  first: InstanceId = 0;
  last: InstanceId = -1;
  detached: readonly InstanceRange[] = [];
  readonly variables = new Map<string, string>();
  /** The records that got a flipped bit or were deleted with the end of the log, and haven't been written since. */
  readonly damaged = new Set<InstanceId>();
  readonly #records = new Map<InstanceId, RecordWrite>();
  readonly #disk: SimDisk;
  readonly #group: GroupId;

  constructor(disk: SimDisk, group: GroupId) {
    this.#disk = disk;
    this.#group = group;
  }

  get identity(): StoreId {
    return this.#disk.identity;
  }

  get checkpoint(): InstanceId {
    return checkpointOf(this.variables)?.instance ?? -1;
  }

  get isDeleted(): boolean {
    return this.variables.get(CHECKPOINT_VARIABLE) === NO_CHECKPOINT;
  }

  /** Where the first detached range begins, or else the log. */
  get oldest(): InstanceId {
    return this.detached[0]?.first ?? this.first;
  }

  record(instance: InstanceId): RecordWrite | undefined {
    return this.#records.get(instance);
  }

  /** Whether the record was committed, and is undamaged. Bad sectors don't count. */
  canRead(instance: InstanceId): boolean {
    return this.#records.has(instance) && !this.damaged.has(instance);
  }

  /** Called when the record was damaged. */
  forget(instance: InstanceId): void {
    this.#records.delete(instance);
  }

  holds(instance: InstanceId): boolean {
    return this.#records.has(instance) || instance <= this.checkpoint;
  }

  isIntact(): boolean {
    const { name = '', bytes = 0 } = checkpointOf(this.variables) ?? {};
    for (let index = 0; index < blocksOf(bytes); index++)
      if (!this.#disk.hasBlock(this.#group, name, index)) return false;
    return true;
  }

  apply(write: StoreWrite): void {
    if (write.type === 'variable') this.variables.set(write.name, write.json);
    else if (write.type === 'promise') {
      if (compareBallots(write.ballot, this.promised) > 0) this.promised = write.ballot;
    } else if (write.type === 'begin' || write.type === 'extend') {
      const former = [...this.detached, { first: this.first, end: this.last + 1 }];
      Object.assign(this, beginningAfter(this, write));
      for (const { first, end } of former) {
        for (let instance = first; instance < Math.min(end, this.first); instance++) {
          if (!this.#isDetached(instance)) this.#records.delete(instance);
        }
      }
      this.last = Math.max(this.last, this.first - 1);
    } else if (write.type === 'record' && (write.instance >= this.first || this.#isDetached(write.instance))) {
      this.#records.set(write.instance, write);
      this.damaged.delete(write.instance);
      this.last = Math.max(this.last, write.instance);
    }
  }

  #isDetached(instance: InstanceId): boolean {
    return this.detached.some(({ first, end }) => first <= instance && instance < end);
  }

  copy(): DiskGroup {
    const copy = new DiskGroup(this.#disk, this.#group);
    copy.restore(this);
    return copy;
  }

  restore(copy: DiskGroup): void {
    this.promised = copy.promised;
    [this.first, this.last, this.detached] = [copy.first, copy.last, copy.detached];
    for (const [name, json] of copy.variables) this.variables.set(name, json);
    for (const [instance, record] of copy.#records) this.#records.set(instance, record);
    for (const instance of copy.damaged) this.damaged.add(instance);
  }

  clear(): void {
    this.promised = NO_BALLOT;
    [this.first, this.last, this.detached] = [0, -1, []];
    this.variables.clear();
    this.#records.clear();
    this.damaged.clear();
  }
}

/** If these writes come from `LogStore.trim` instead of a flush, returns the one that moves the beginning of the log. */
export function trimIn(writes: readonly StoreWrite[]): BeginWrite | undefined {
  const [first] = writes;
  const rest = first?.type === 'variable' && first.name === FORGOTTEN_VARIABLE ? writes.slice(1) : writes;
  return rest.length === 1 && rest[0]?.type === 'begin' ? rest[0] : undefined;
}
