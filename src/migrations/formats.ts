// This folder has all the code that reads older formats, so that the rest of Paxmesh only knows the current one. A node opens
// protocol 1 as it is, except for the machines from `defineMachine`, which need a conversion (protocol-1/conversion.ts).
//
// Every format since protocol 1 has a number, which is in each value, snapshot and backup. The one before it has none of its own,
// and calls itself protocol 1, too. So this file tells the two apart by trying both:
//
//   protocol 1 reads   the unnumbered format reads   verdict
//   everything         (not asked)                   current, even if the older build has written it
//   not everything     everything                    unnumbered: convert it (unnumbered/)
//   not everything     the rest                      mixed: a build of protocol 1 has written to an unnumbered store
//   not everything     not even the rest             unknown: only the build that wrote it can read it
//
// A mixed store can't be converted. That later build took the entries that it couldn't decode for empty ones, so what it wrote
// builds on a state without them, and there is no state that has both.
import { MalformedBytes } from '../base/bytes.js';
import type { InstanceId } from '../core/ids.js';
import type { StateFeature } from '../state/built-in-machine.js';
import { protocolOf, unpackBatch } from '../state/format/batch.js';
import { readLines } from '../state/format/json-lines.js';
import { mustKnow, unknownFormat } from '../state/format/protocol.js';
import { readSections } from '../state/format/sections.js';
import type { Head } from '../state/metadata/group-metadata.js';
import { METADATA } from '../state/snapshot/group-snapshot.js';
import { TableState } from '../state/table-state.js';
import { convertedRecovery, unpackUnnumbered } from './unnumbered/batch.js';

/** Collects the formats of a store's or a backup's parts, and remembers where each format first occurs. */
export class FoundFormats {
  /** Describes the first part that only the current format reads, such as "instance 7 of group main". */
  current: string | null = null;
  unnumbered: string | null = null;
  unknown: string | null = null;
  /** The machines that a node would have to run, because a snapshot has their state, or a command after it has no result. */
  readonly replayed = new Set<string>();
  readonly #tables: TableState;

  constructor(features: readonly StateFeature[]) {
    this.#tables = new TableState(features);
  }

  get isCurrent(): boolean {
    return this.unnumbered === null && this.unknown === null;
  }

  /** Returns why neither a node nor a conversion can read everything, to follow the name of the store or backup, or null. */
  get refusal(): string | null {
    const { current, unnumbered, unknown } = this;
    if (unknown !== null) return unknownFormat(unknown);
    if (current === null || unnumbered === null) return null;
    return `needs two formats, because two builds wrote to it without reading each other's data: ${current} has protocol 1, and ${unnumbered} the format before it; use another node's store, or a backup from before the change of builds`;
  }

  /** Throws ProtocolTooNew. */
  addValue(group: string, instance: InstanceId, bytes: Uint8Array, isAfterSnapshot = false): void {
    mustKnow(protocolOf(bytes));
    const isCurrent = decodes(() => {
      const value = unpackBatch(bytes);
      this.#tables.checkRows(value);
      for (const { machine, executionResult } of isAfterSnapshot ? value.commands : [])
        if (executionResult === undefined) this.replayed.add(machine);
      return value.commands.every((command) => convertedRecovery(command) === null);
    });
    if (isCurrent && this.current !== null) return;
    const isUnnumbered = decodes(() => Boolean(unpackUnnumbered(bytes)));
    // Plain values and most commands are the same in both formats.
    if (isCurrent && isUnnumbered) return;
    this[isCurrent ? 'current' : isUnnumbered ? 'unnumbered' : 'unknown'] ??= `instance ${instance} of group ${group}`;
  }

  /** Only reads the first section. Throws SnapshotDamaged and ProtocolTooNew. */
  async addSnapshot(group: string, snapshot: AsyncIterable<Uint8Array>): Promise<void> {
    const where = `the saved state of group ${group}`;
    for await (const { name, chunks } of readSections(snapshot)) {
      if (name !== METADATA) break;
      const found = new Set<'current' | 'unnumbered' | 'unknown'>();
      const machines: string[] = [];
      for await (const row of readLines<MetadataRow>(chunks)) {
        for (const [machine] of row.versions ?? []) machines.push(machine);
        if (row.protocol !== undefined) {
          mustKnow(row.protocol);
          found.add(row.failures !== undefined ? 'current' : row.skipped !== undefined ? 'unnumbered' : 'unknown');
        } else if (row.mark !== undefined && row.mark.pageBytes === undefined)
          found.add(row.mark.latestMs === undefined ? 'unknown' : 'unnumbered');
      }
      // The section's checksum is only verified at its end, and damage must not pass for another format.
      for (const format of found) this[format] ??= where;
      for (const machine of machines) this.replayed.add(machine);
      return;
    }
    this.unknown ??= where;
  }
}

/** The members by which the first sections of snapshots differ. */
interface MetadataRow {
  readonly protocol?: number;
  readonly versions?: Head['versions'];
  readonly failures?: unknown;
  readonly skipped?: unknown;
  readonly mark?: { readonly pageBytes?: number; readonly latestMs?: number };
}

function decodes(decode: () => boolean): boolean {
  try {
    return decode();
  } catch (error) {
    if (error instanceof MalformedBytes) return false;
    throw error;
  }
}
