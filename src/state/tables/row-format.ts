// Encodes table rows for the log and for snapshots. The members of a row are numbered, and only those that changed are written.
// A later version can append members, which keep their default in older rows: null, 0, false or an empty string.
import { bytesOfText, sumOfText } from './text-bytes.js';

/** Writes a member that is not plain JSON, or of which only a part changes. */
export interface MemberFormat<Value> {
  write(former: Value, next: Value): unknown;
  /** Must accept anything that `write` returns, with the same `former`. */
  read(former: Value, written: unknown): Value;
  measure(value: Value, size: Size): void;
  /** Returns what readers of the log see in place of what `write` has returned. */
  show?(written: unknown): unknown;
}

/** The format of each stored member, or null for plain JSON. */
export type Members<Row> = { readonly [Name in keyof Row]?: MemberFormat<Row[Name]> | null };

/** The members that changed: a number, its value, the next number, its value, … */
export type Changes = readonly unknown[];

/** A change that some members of the group would not understand. */
export class NeedsUpgrade extends Error {}

/** Memory and checksum of a row. */
export class Size {
  bytes = 0;
  checksum = 0;

  /** Starts with the size and checksum of the row's name. */
  constructor(name = '') {
    this.text(name);
  }

  number(value: number): void {
    this.checksum = (Math.imul(this.checksum, 31) + value) | 0;
  }

  text(text: string): void {
    this.bytes += bytesOfText(text);
    this.checksum = (Math.imul(sumOfText(text, this.checksum), 31) + text.length) | 0;
  }

  /** Counts any JSON value. */
  add(value: unknown): void {
    if (typeof value === 'string') this.text(value);
    else if (typeof value === 'number') this.number(value);
    else if (typeof value === 'boolean') this.number(value ? 2 : 1);
    else if (value === null || value === undefined) this.number(3);
    else if (Array.isArray(value)) {
      this.bytes += LIST_BYTES + ITEM_BYTES * value.length;
      for (const item of value) this.add(item);
      this.number(value.length);
    } else {
      this.bytes += OBJECT_BYTES;
      for (const name in value) this.add((value as Readonly<Record<string, unknown>>)[name]);
      this.number(4);
    }
  }
}

/** A longer text is stored outside of the JSON. */
const LONG_TEXT = 4096;
const LIST_BYTES = 32;
const ITEM_BYTES = 8;
const OBJECT_BYTES = 60;

export class RowFormat<Row extends object> {
  /** In the order in which members are numbered. */
  readonly members: readonly (keyof Row & string)[];
  readonly #formats: readonly (MemberFormat<unknown> | undefined)[];
  /** The protocol that has added each member. */
  readonly #protocols: readonly number[];

  /** The members of protocol 1, those that protocol 2 has added, and so on. Only append to them. */
  constructor(...added: readonly Members<Row>[]) {
    const all = added.flatMap((members, index) => {
      return Object.entries(members).map(([name, format]) => ({ name, format, protocol: index + 1 }));
    });
    this.members = all.map(({ name }) => name as keyof Row & string);
    this.#formats = all.map(({ format }) => (format as MemberFormat<unknown> | null) ?? undefined);
    this.#protocols = all.map(({ protocol }) => protocol);
  }

  /**
   * Returns what differs. Long texts go to `texts` if it exists, because JSON would look at each of their characters.
   * Throws NeedsUpgrade if a member differs that this protocol doesn't have.
   */
  changes(former: Row, next: Row, texts: string[] | null = null, protocol: number = Number.POSITIVE_INFINITY): Changes {
    const changes: unknown[] = [];
    const { members } = this;
    if ((this.#protocols[0] as number) > protocol) throw new NeedsUpgrade();
    for (let index = 0; index < members.length; index++) {
      const name = members[index] as keyof Row;
      const [before, after] = [former[name], next[name]];
      if (before === after) continue;
      if ((this.#protocols[index] as number) > protocol) throw new NeedsUpgrade();
      const format = this.#formats[index];
      if (texts !== null && typeof after === 'string' && after.length > LONG_TEXT) {
        changes.push(~index, texts.push(after) - 1);
      } else changes.push(index, format === undefined ? after : format.write(before, after));
    }
    return changes;
  }

  /** Makes the changes in `copy`, a copy of the former row. Ignores members that only a later version knows. */
  change(copy: Row, changes: Changes, texts: readonly string[] = []): Row {
    for (let at = 0; at + 1 < changes.length; at += 2) {
      const given = changes[at] as number;
      const index = given < 0 ? ~given : given;
      const name = this.members[index];
      if (name === undefined) continue;
      const format = this.#formats[index];
      const written = given < 0 ? texts[changes[at + 1] as number] : changes[at + 1];
      copy[name] = (format === undefined ? written : format.read(copy[name], written)) as Row[typeof name];
    }
    return copy;
  }

  /** Skips empty members, so that adding a member in a later version doesn't change the sizes and checksums of old rows. */
  measure(row: Row, size: Size): void {
    const { members } = this;
    for (let index = 0; index < members.length; index++) {
      const value = row[members[index] as keyof Row];
      if (!value) continue;
      size.number(index);
      const format = this.#formats[index];
      if (format !== undefined) format.measure(value, size);
      else size.add(value);
    }
  }

  isSame(one: Row, other: Row): boolean {
    const { members } = this;
    for (let index = 0; index < members.length; index++) {
      const name = members[index] as keyof Row;
      const [a, b] = [one[name], other[name]];
      if (a !== b && !isSameValue(a, b, this.#formats[index])) return false;
    }
    return true;
  }

  /** Shows the changes to readers of the log, by name. */
  named(changes: Changes, texts: readonly string[] = []): Readonly<Record<string, unknown>> {
    const named: Record<string, unknown> = {};
    for (let at = 0; at + 1 < changes.length; at += 2) {
      const index = changes[at] as number;
      const name = this.members[index < 0 ? ~index : index];
      if (name === undefined) continue;
      const written = changes[at + 1];
      const format = this.#formats[index];
      if (index < 0) named[name] = texts[written as number];
      else named[name] = format?.show === undefined ? written : format.show(written);
    }
    return named;
  }
}

function isSameValue(one: unknown, other: unknown, format: MemberFormat<unknown> | undefined): boolean {
  if (format !== undefined) {
    const [a, b] = [new Size(), new Size()];
    format.measure(one, a);
    format.measure(other, b);
    return a.checksum === b.checksum;
  }
  if (typeof one !== 'object' || typeof other !== 'object' || one === null || other === null) return one === other;
  if (Array.isArray(one) && Array.isArray(other)) {
    return one.length === other.length && one.every((item, at) => isSameValue(item, other[at], undefined));
  }
  const names = Object.keys(one);
  if (names.length !== Object.keys(other).length) return false;
  return names.every((name) => {
    return isSameValue(one[name as keyof typeof one], other[name as keyof typeof other], undefined);
  });
}
