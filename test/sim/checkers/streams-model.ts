// A second implementation of streams, of the places of their values, and of the positions of consumers. It follows the log, and checks
// each move as it's chosen. It shares only the formats of batches, moves and pages with src/state.
import { isDeepStrictEqual } from 'node:util';
import type { InstanceId, NodeId } from '../../../src/core/ids.js';
import { pageIn, streamValuesIn, unpackBatch } from '../../../src/state/format/batch.js';
import { type IdRange, plainRange } from '../../../src/state/format/public-id.js';
import { isHole, rangeOfPage, readPage } from '../../../src/state/format/stream-page.js';
import type { StreamValue } from '../../../src/state/format/stream-values.js';
import { readMove } from '../../../src/state/stream-archive.js';
import { demand } from '../violation.js';

export type StreamOrder = { readonly stream: string } & (
  | { readonly op: 'append'; readonly value: string; readonly ttlMs?: number; readonly metadata?: object }
  | { readonly op: 'truncate'; readonly before: number; readonly instance: InstanceId }
  | { readonly op: 'delete' }
);

export type ConsumerOrder = { readonly name: string } & (
  | {
      readonly op: 'create';
      readonly streamPrefix: string;
      readonly partitionCount: number;
      readonly instance: InstanceId;
    }
  | { readonly op: 'reset'; readonly instance: InstanceId }
  | { readonly op: 'resume'; readonly instance: InstanceId; readonly startedAt: InstanceId }
  | { readonly op: 'save'; readonly cursor: string }
);

/** The `place` counts the values of all streams in the instance. */
export interface Position {
  readonly instance: InstanceId;
  readonly place: number;
}

export interface ModelValue extends Position {
  readonly index: number;
  readonly stream: string;
  readonly revision: number;
  readonly valueJson: string;
  readonly metadataJson: string | null;
  readonly isMark: boolean;
  readonly wallMs: number;
  /** The instance in which it was deleted or truncated, or Infinity. A mark dies with the next deletion. */
  diedAt: InstanceId;
  /** The instance of the first move that has left it out after it died, or Infinity. */
  droppedAt: InstanceId;
  /** The instances that have it: its own, and then pages. */
  readonly copies: InstanceId[];
  /** The newest page for its range records a hole there. */
  isInHole: boolean;
  /** The last page that has brought it back from an older copy, or -1. */
  restoredAt: InstanceId;
}

export interface ConsumerStart extends Position {
  /** The instance in which it was created or reset, and the end of the archive at that time. */
  readonly startedAt: InstanceId;
  readonly movedBefore: InstanceId;
  /** The last instance in which it was told to skip what had been dropped, or -1. */
  readonly resumedAt: InstanceId;
  /** The highest instance to which it was told to skip. Its ETag stays the same, so some nodes may still have the old position. */
  readonly resumedTo: InstanceId;
}

/** The command that is being applied. */
export interface Moment {
  readonly instance: InstanceId;
  readonly index: number;
  readonly timeMs: number;
  readonly wallMs: number;
}

/** The error code of a command, or its result. */
export interface Effect {
  readonly code: string | null;
  readonly result: unknown;
}

interface Stream {
  readonly values: ModelValue[];
  exists: boolean;
  expiresAtMs: number;
}

const refused = (code: string): Effect => ({ code, result: null });
const DONE: Effect = { code: null, result: null };

export class StreamsModel {
  /** What the clients have sent, by the number of the command. */
  readonly orders = new Map<number, StreamOrder | ConsumerOrder>();
  /** In the order of the log. */
  readonly values: ModelValue[] = [];
  /** By the number of a consumer's partition and its ETag, with a colon between them. */
  readonly positions = new Map<string, ConsumerStart>();
  readonly counts = {
    moves: 0,
    'moves of pages': 0,
    'dropped values': 0,
    'values in holes': 0,
    'restored values': 0,
  };
  /** No move has ended later. */
  movedBefore: InstanceId = 0;
  /** The last instance with a move. */
  movedAt: InstanceId = -1;
  /** No retention so far has ended any later instance. */
  expiredBefore: InstanceId = 0;
  /** Returns a member whose disk has the instance from which the group reads this value. Set by the checker that sees the disks. */
  holderOf: (value: ModelValue) => NodeId | null = () => null;
  /** Returns whether any disk has been short of space, which allows moves within the limits. Set by the same checker. */
  wasShort: () => boolean = () => false;
  readonly #where: string;
  readonly #streams = new Map<string, Stream>();
  /** The key in `positions` of each partition of each consumer. */
  readonly #partitions = new Map<string, string[]>();
  readonly #dropped = new Set<ModelValue>();
  /** The range and the instance of each move, in the order of the log. */
  readonly #moves: { readonly first: InstanceId; readonly end: InstanceId; readonly instance: InstanceId }[] = [];
  #retention = { keepInstances: Number.POSITIVE_INFINITY, keepStreams: true };
  /** Earlier values have expired while `keepStreams` was off. Earlier marks can go, too, if no live value comes before them. */
  #abandonedBefore: InstanceId = 0;
  #owed: readonly ModelValue[] | null = [];
  /** The number of values before the present instance. */
  #placedBefore = 0;

  constructor(group: string) {
    this.#where = group;
  }

  /** The values that the group must keep, in order. */
  get owed(): readonly ModelValue[] {
    this.#owed ??= this.values.filter((value) => this.isOwed(value));
    return this.#owed;
  }

  isOwed({ diedAt, instance }: ModelValue): boolean {
    return diedAt === Infinity && instance >= this.#abandonedBefore;
  }

  /** Returns all values and marks that a stream ever had. Revision 1 comes first. */
  valuesOf(stream: string): readonly ModelValue[] {
    return this.#streams.get(stream)?.values ?? [];
  }

  /** Returns the newest page up to the instance `applied` whose range includes this value, even if the page lacks it. */
  pageOf(value: ModelValue, applied: InstanceId): InstanceId | undefined {
    return this.#moves.findLast(({ first, end, instance }) => {
      return instance <= applied && first <= value.instance && value.instance < end;
    })?.instance;
  }

  setRetention(patch: object): void {
    Object.assign(this.#retention, patch);
  }

  /** Called after the commands of each instance. `used`: the instances with commands of clients. */
  end(instance: InstanceId, bytes: Uint8Array, used: readonly InstanceId[]): void {
    const added = this.values.slice(this.#placedBefore);
    const logged = streamValuesIn(bytes);
    demand(
      added.length === logged.length && added.every((value, at) => isSame(value, logged[at])),
      'same-state',
      () => `${this.#where}/${instance} has other values of streams than ${added.map(nameOf)}`,
    );
    this.#placedBefore = this.values.length;
    const { keepInstances, keepStreams } = this.#retention;
    this.expiredBefore = Math.max(this.expiredBefore, used[used.length - keepInstances] ?? 0);
    const oldest = this.values.find(({ diedAt, isMark }) => diedAt === Infinity && !isMark)?.instance ?? instance + 1;
    this.#abandonedBefore = Math.max(this.#abandonedBefore, oldest, keepStreams ? 0 : this.expiredBefore);
    this.#owed = null;
  }

  apply(number: number, moment: Moment): Effect {
    const order = this.orders.get(number);
    demand(order !== undefined, 'validity', () => `${this.#where}: command ${number} is not for streams`);
    if ('name' in order) return this.#applyToConsumer(order, moment);
    const stream = this.#streamOf(order.stream);
    if (order.op === 'append') {
      const metadataJson = order.metadata === undefined ? null : JSON.stringify(order.metadata);
      this.#add(order.stream, stream, { valueJson: JSON.stringify(order.value), metadataJson, isMark: false }, moment);
      stream.expiresAtMs = moment.timeMs + (order.ttlMs ?? Infinity);
    } else if (!stream.exists) return refused('key-not-found');
    else if (order.op === 'delete') this.#delete(order.stream, stream, moment);
    else if (order.before > stream.values.length + 1) return refused('precondition-failed');
    else kill(stream.values.slice(0, order.before - 1), moment, false);
    return { code: null, result: { revision: stream.values.length } };
  }

  /** An event of a machine is an append without a TTL. */
  appendEvent(
    { stream: name, ...content }: Pick<ModelValue, 'stream' | 'valueJson' | 'metadataJson'>,
    moment: Moment,
  ): void {
    const stream = this.#streamOf(name);
    this.#add(name, stream, { ...content, isMark: false }, moment);
    stream.expiresAtMs = Infinity;
  }

  /** The engine deletes expired streams. It can leave some for later, so the batch has to say which. */
  expire(bytes: Uint8Array, moment: Moment): void {
    for (const { stream: name } of streamValuesIn(bytes).filter(({ index }) => index === moment.index)) {
      const stream = this.#streams.get(name);
      demand(stream?.exists === true && stream.expiresAtMs <= moment.timeMs, 'never-early', () => {
        return `${this.#where}/${moment.instance} ends the stream ${name} at ${moment.timeMs}, not at ${stream?.expiresAtMs}`;
      });
      this.#delete(name, stream, moment);
    }
  }

  /** Returns how many values a command has added to the present instance. */
  addedBy(index: number): number {
    return this.values.slice(this.#placedBefore).filter((value) => value.index === index).length;
  }

  #streamOf(name: string): Stream {
    const stream = this.#streams.get(name) ?? { values: [], exists: false, expiresAtMs: Infinity };
    this.#streams.set(name, stream);
    return stream;
  }

  #delete(name: string, stream: Stream, moment: Moment): void {
    kill(stream.values, moment, true);
    this.#add(name, stream, { valueJson: 'null', metadataJson: null, isMark: true }, moment);
  }

  #add(
    name: string,
    stream: Stream,
    content: Pick<ModelValue, 'valueJson' | 'metadataJson' | 'isMark'>,
    { instance, index, wallMs }: Moment,
  ): void {
    const position = { instance, index, place: this.values.length - this.#placedBefore, wallMs };
    const life = { diedAt: Infinity, droppedAt: Infinity, copies: [instance], isInHole: false, restoredAt: -1 };
    const value = { ...content, ...position, ...life, stream: name, revision: stream.values.length + 1 };
    stream.values.push(value);
    stream.exists = !content.isMark;
    this.values.push(value);
  }

  #applyToConsumer(order: ConsumerOrder, { instance: now, index }: Moment): Effect {
    if (order.op === 'create') {
      if (this.#partitions.has(order.name)) return DONE;
      this.#partitions.set(order.name, Array(order.partitionCount).fill(''));
    }
    const keys = this.#partitions.get(order.name);
    if (keys === undefined) return refused('key-not-found');
    const move = (partition: number, next: ConsumerStart): void => {
      keys[partition] = `${partition}:${now}.${index}`;
      this.positions.set(`${partition}:${now}.${index}`, next);
    };
    for (const [partition, key] of keys.entries()) {
      const former = this.positions.get(key) as ConsumerStart;
      if (order.op === 'resume') {
        const resumedTo = Math.max(former.resumedTo, Math.min(order.instance, now));
        if (former.startedAt === order.startedAt) this.positions.set(key, { ...former, resumedAt: now, resumedTo });
      } else if (order.op === 'save') {
        const [instance, place, , number, , etag] = order.cursor.split(':');
        if (Number(number) !== partition) continue;
        if (key !== `${partition}:${etag}`) return refused('precondition-failed');
        const saved = { ...former, instance: Number(instance), place: Number(place) };
        move(partition, saved.instance < saved.resumedTo ? { ...saved, instance: saved.resumedTo, place: 0 } : saved);
      } else {
        const start = { startedAt: now, movedBefore: this.movedBefore, resumedAt: -1, resumedTo: 0 };
        move(partition, { instance: Math.min(order.instance, now), place: 0, ...start });
      }
    }
    return DONE;
  }

  /** A move has taken effect. `command` is what its node has proposed, and the batch has the page that the log really got. */
  move(command: Uint8Array, batch: Uint8Array, instance: InstanceId): void {
    const range = plainRange(rangeOfPage(readMove(command).page));
    const where = `${this.#where}/${instance} moves ${range.first} to ${range.end}, and`;
    demand(range.end <= this.expiredBefore || this.wasShort(), 'moving-pays', () => {
      return `${where} the limits still keep the log from ${this.expiredBefore} on`;
    });
    const { found, holes } = this.#read(pageIn(batch), where);
    this.counts.moves++;
    this.#moves.push({ ...range, instance });
    this.movedAt = instance;
    if (range.end <= this.movedBefore) this.counts['moves of pages']++;
    this.movedBefore = Math.max(this.movedBefore, range.end);
    for (const value of this.values) {
      if (value.instance >= range.end) break;
      if (value.instance < range.first) {
        demand(!this.isOwed(value) || value.copies.length > 1 || value.isInHole, 'pages-are-exact', () => {
          return `${where} passes over ${nameOf(value)}`;
        });
      } else if (found.delete(value)) {
        if (value.isInHole || this.holderOf(value) === null) {
          this.counts['restored values']++;
          value.restoredAt = instance;
        }
        value.copies.push(instance);
        value.isInHole = false;
      } else this.#leftOut(value, holes, where);
    }
    demand(found.size === 0, 'pages-are-exact', () => `${where} its page also has ${[...found].map(nameOf)}`);
  }

  #leftOut(value: ModelValue, holes: readonly IdRange[], where: string): void {
    if (value.diedAt < Infinity) {
      value.droppedAt = Math.min(value.droppedAt, this.movedAt);
      this.counts['dropped values'] = this.#dropped.add(value).size;
      return;
    }
    const isInHole = holes.map(plainRange).some(({ first, end }) => first <= value.instance && value.instance < end);
    demand(isInHole, 'pages-are-exact', () => `${where} its page lacks ${nameOf(value)}`);
    if (value.isInHole) return;
    this.counts['values in holes']++;
    const holder = this.isOwed(value) ? this.holderOf(value) : null;
    demand(
      holder === null,
      'holes-are-exact',
      () => `${where} calls ${nameOf(value)} lost, but ${holder} has ${homeOf(value)}`,
    );
    value.isInHole = true;
  }

  #read(page: Uint8Array | undefined, where: string): { found: Set<ModelValue>; holes: IdRange[] } {
    const found: ModelValue[] = [];
    const holes: IdRange[] = [];
    for (const piece of page === undefined ? [] : readPage(page)) {
      if (isHole(piece)) {
        holes.push(piece);
        continue;
      }
      for (const placed of piece.values) {
        const value = this.valuesOf(placed.stream)[placed.revision - 1];
        const given = [piece.instance, placed.place, piece.wallMs];
        const isTrue =
          value && isSame(value, placed) && isDeepStrictEqual(given, [value.instance, value.place, value.wallMs]);
        demand(isTrue === true, 'pages-are-exact', () => `${where} changes ${placed.stream}@${placed.revision}`);
        demand(value.diedAt === Infinity, 'dead-stays-dead', () => {
          return `${where} its page has ${nameOf(value)}, which died in ${value.diedAt}`;
        });
        demand(isBefore(found.at(-1) ?? { instance: -1, place: 0 }, value), 'pages-are-exact', () => {
          return `${where} its page has ${nameOf(value)} twice, or out of order`;
        });
        found.push(value);
      }
    }
    return { found: new Set(found), holes };
  }
}

export function isBefore(one: Position, other: Position): boolean {
  return one.instance < other.instance || (one.instance === other.instance && one.place < other.place);
}

export function nameOf({ stream, revision, instance, place }: ModelValue): string {
  return `${stream}@${revision} of ${instance}.${place}`;
}

/** Returns the instance from which the group reads a value, as of the instance `applied`. */
export function homeOf({ copies, instance }: ModelValue, applied = Infinity): InstanceId {
  return copies.findLast((copy) => copy <= applied) ?? instance;
}

/** Returns the most that a value of the log can take in a store, with its padding and the marker of a pause. */
export function diskBytesOf(bytes: Uint8Array): number {
  const { streamSizes } = unpackBatch(bytes);
  return streamSizes === null ? Math.ceil((bytes.length + 1024) / 512) * 512 : bytes.length + 100;
}

function kill(values: readonly ModelValue[], { instance }: Moment, withMarks: boolean): void {
  for (const value of values) if (withMarks || !value.isMark) value.diedAt = Math.min(value.diedAt, instance);
}

function isSame(value: ModelValue, logged: StreamValue | undefined): boolean {
  const { index, stream, revision, valueJson, metadataJson, isMark } = value;
  return isDeepStrictEqual(
    [index, stream, revision, valueJson, metadataJson, isMark],
    [logged?.index, logged?.stream, logged?.revision, String(logged?.bytes), logged?.metadataJson, logged?.deleted],
  );
}
