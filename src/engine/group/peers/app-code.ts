// Knows which voters can run a command or a query of a machine from `defineMachine`. During a deploy, only some have its machine or its type.
//
// Nodes already report the versions of their machines by name (machine-reports.ts), so they report the rest as further names:
//
//   shop@2            has the rules of version 2
//   shop@2:*          and those have one function for all commands
//   shop@2:1a2b3c4d   and those have a function for the type with this checksum
//   shop@2?*          the same for queries, and so is shop@2?1a2b3c4d
//   shop@2.1a2b3c4d   and their `initial` has the field with this checksum, or with shop@2.* too many fields to report
import { crc32 } from 'node:zlib';
import type { NodeId } from '../../../core/ids.js';
import type { AppCluster, AppMachines, Process } from '../../../state/app-machines.js';
import type { ReplicatedState } from '../../../state/replicated-state.js';
import type { KnownMachine } from '../../messages.js';
import type { PeerTracker } from './peer-tracker.js';

/** What this component uses. */
interface Uses {
  readonly self: Process;
  readonly replicated: ReplicatedState;
  readonly tracker: PeerTracker;
  readonly master: () => NodeId | null;
  readonly reportOf: (id: NodeId) => { readonly epoch: number; readonly machines: readonly KnownMachine[] } | undefined;
}

/** The code of one node. */
interface Code {
  readonly names: ReadonlySet<string>;
  /** Equal for equal names. */
  readonly signature: string;
}

/** The members whose code declares something, and those of which that isn't known. */
export interface Declaring {
  readonly members: readonly NodeId[];
  readonly unknown: readonly NodeId[];
}

const [COMMAND, QUERY, FIELD] = [':', '?', '.'];
const REPORTED_FIELDS_MAX = 1000;

export function reportedCode(apps: AppMachines | undefined): readonly KnownMachine[] {
  const names = [...(apps?.code.values() ?? [])].flatMap(({ name, types, queryTypes, fields }) =>
    [...types].flatMap(([version, list]) => [
      rulesName(name, version),
      ...(list ?? [null]).map((type) => nameOf(name, version, COMMAND, type)),
      ...(queryTypes.get(version) ?? [null]).map((type) => nameOf(name, version, QUERY, type)),
      ...reportedFields(fields.get(version)).map((field) => nameOf(name, version, FIELD, field)),
    ]),
  );
  return names.map((name) => ({ name, version: 1, isRestored: false }));
}

function reportedFields(fields: readonly string[] = []): readonly (string | null)[] {
  return fields.length > REPORTED_FIELDS_MAX ? [null] : fields;
}

export function rulesName(machine: string, version: number): string {
  return `${machine}@${version}`;
}

function nameOf(machine: string, version: number, kind: string, type: string | null): string {
  return `${rulesName(machine, version)}${kind}${type === null ? '*' : crc32(type).toString(16)}`;
}

export class AppCode implements AppCluster {
  readonly self: Process;
  readonly #group: Uses;
  readonly #own: readonly KnownMachine[];
  readonly #codes = new WeakMap<readonly KnownMachine[], Code>();

  constructor(group: Uses) {
    this.self = group.self;
    this.#group = group;
    this.#own = reportedCode(group.replicated.features.apps);
  }

  stateOf({ node, epoch }: Process): ReturnType<AppCluster['stateOf']> {
    if ((this.epochOf(node) ?? epoch) !== epoch) return 'crashed';
    return node === this.self.node || this.#group.tracker.isLive(node) ? 'running' : 'silent';
  }

  epochOf(node: NodeId): number | undefined {
    return node === this.self.node ? this.self.epoch : this.#group.reportOf(node)?.epoch;
  }

  /** Whether it makes no difference which voter runs a command, as far as the names tell. */
  get isUniform(): boolean {
    const { tracker } = this.#group;
    const { signature } = this.#codeIn(this.#own);
    for (const { id, role } of tracker.current.members) {
      const code = role === 'voter' && tracker.isLive(id) ? this.#codeOf(id) : undefined;
      if (code !== undefined && code.signature !== signature) return false;
    }
    return true;
  }

  /** Returns the live voters that have the machine's rules, the master first. If some of them have the type, it returns only those. */
  runners(machine: string, type: string | null): readonly NodeId[] {
    return this.#having(this.#voters(), machine, COMMAND, type);
  }

  /** Like `runners`, for a query, which this node can also answer without a vote. */
  answerers(machine: string, type: string | null): readonly NodeId[] {
    return this.#having([...new Set([...this.#voters(), this.self.node])], machine, QUERY, type);
  }

  #having(nodes: readonly NodeId[], machine: string, kind: string, type: string | null): readonly NodeId[] {
    const used = this.#group.replicated.features.apps?.heads.get(machine)?.version ?? 0;
    const found = nodes.flatMap((id) => {
      const version = used || this.#newestOn(id, machine);
      const names = this.#codeOf(id)?.names;
      if (names?.has(rulesName(machine, version)) !== true) return [];
      return { id, hasType: [null, type].some((each) => names.has(nameOf(machine, version, kind, each))) };
    });
    const withType = found.filter(({ hasType }) => hasType);
    return (withType.length > 0 ? withType : found).map(({ id }) => id);
  }

  /** Returns the process that should compute a machine's next state, or null. It blocks for that, so the master comes last. */
  rewriter(machine: string, from: number, to: number): Process | null {
    const has = (id: NodeId, version: number) => this.#codeOf(id)?.names.has(rulesName(machine, version)) === true;
    const able = this.#voters().filter((id) => has(id, from) && has(id, to) && !this.#group.tracker.isStopping(id));
    const node = able.find((id) => id !== this.#group.master()) ?? able[0];
    return node === undefined ? null : { node, epoch: this.epochOf(node) as number };
  }

  /** Returns the members that have reported no code for the version of a machine that is in use. */
  lacking(machine: string): readonly NodeId[] {
    const used = this.#group.replicated.features.apps?.heads.get(machine)?.version ?? 0;
    return this.#memberIds.filter((id) => {
      const names = this.#codeOf(id)?.names;
      return (
        names !== undefined && (used > 0 ? !names.has(rulesName(machine, used)) : this.#declared(id, machine) === 0)
      );
    });
  }

  /** A field counts in the version in use and in later ones. A member that is down counts with its last report. */
  declaring(machine: string, field?: string): Declaring {
    const used = this.#group.replicated.features.apps?.heads.get(machine)?.version ?? 0;
    const reports = (id: NodeId, name: string | null): boolean => {
      for (let version = this.#declared(id, machine); version >= Math.max(used, 1); version--)
        if (this.#codeOf(id)?.names.has(nameOf(machine, version, FIELD, name))) return true;
      return false;
    };
    const ids = this.#memberIds;
    return {
      members: ids.filter((id) => (field === undefined ? this.#declared(id, machine) > 0 : reports(id, field))),
      unknown: ids.filter((id) => this.#codeOf(id) === undefined || (field !== undefined && reports(id, null))),
    };
  }

  get #memberIds(): readonly NodeId[] {
    return this.#group.tracker.current.members.map(({ id }) => id);
  }

  /** Like `#newestOn`, but it includes this node's low-level machines, as the reports of the others do. */
  #declared(id: NodeId, machine: string): number {
    return (
      this.#newestOn(id, machine) || Number(id === this.self.node && this.#group.replicated.userMachines.has(machine))
    );
  }

  #voters(): readonly NodeId[] {
    const master = this.#group.master();
    const ids = this.#group.tracker.liveVoters().map(({ id }) => id);
    return ids.sort((one, other) => Number(other === master) - Number(one === master));
  }

  #newestOn(id: NodeId, machine: string): number {
    if (id === this.self.node) return this.#group.replicated.features.apps?.code.get(machine)?.version ?? 0;
    return this.#group.reportOf(id)?.machines.find(({ name }) => name === machine)?.version ?? 0;
  }

  #codeOf(id: NodeId): Code | undefined {
    const machines = id === this.self.node ? this.#own : this.#group.reportOf(id)?.machines;
    return machines && this.#codeIn(machines);
  }

  #codeIn(machines: readonly KnownMachine[]): Code {
    let code = this.#codes.get(machines);
    if (code === undefined) {
      const names = machines.flatMap(({ name }) => (name.includes('@') ? name : []));
      code = { names: new Set(names), signature: names.sort().join() };
      this.#codes.set(machines, code);
    }
    return code;
  }
}
