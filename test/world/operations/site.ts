// The servers that the operator runs at the moment, whose names change during the operations.
import type { ClusterNode, GroupStatus, MembersView, MemberView } from '../../../src/engine/views.js';
import { MAIN } from '../../../src/state/system/groups.js';
import { type NodeProcess, pause } from '../../cluster/node-process.js';
import { describe } from '../kept-values.js';
import type { Operator, Reply } from '../operator.js';
import type { Workload } from '../scene.js';

/** The group that the operations add and move. */
export const GROUP = 'shop';
export const SERVERS_MIN = 3;
export const CATCHES_UP = 'a server can always join and catch up';

/** A disk that `Operator.fillDisk` has filled only has its reserve left. */
const DISK_BYTES = 48 * 1024 * 1024;
/** Enough for the longest lease to expire twice, and for all copies. */
const WAIT_MS_MAX = 240_000;

type Settings = NonNullable<Workload['settings']>;

export const votersOf = (members: readonly MemberView[]): readonly string[] =>
  members.filter(({ role }) => role === 'voter').map(({ id }) => id);

export class Site {
  readonly operator: Operator;
  /** Servers that were removed or aren't members yet, so that they get no requests. */
  readonly outside = new Set<string>();
  readonly #settings: Settings;
  #added = 0;
  #bytesPerSecond = Number.POSITIVE_INFINITY;

  private constructor(operator: Operator, settings: Settings) {
    this.operator = operator;
    this.#settings = settings;
  }

  /** Ends the clients and the faults of the workload, forgets the servers that it has left behind, and adds some if there are too few. */
  static async takeOver(operator: Operator, settings: Settings): Promise<Site> {
    const { cluster, simulation } = operator.scene;
    const site = new Site(operator, settings);
    await operator.scene.killClients();
    operator.reconnect();
    operator.relieve();
    simulation.nodes.diskBytes = DISK_BYTES;
    for (const { id } of cluster.nodes) operator.diskOf(id).capacity = DISK_BYTES;
    const members = await site.#membersAtVoter();
    const staying = members.filter(({ id, role }) => role !== 'observer' && operator.running.includes(id));
    for (const id of site.ids) if (!staying.some((member) => member.id === id)) site.outside.add(id);
    const leaving = members.filter((member) => !staying.includes(member)).map(({ id }) => id);
    const running = leaving.filter((id) => operator.running.includes(id));
    for (const id of leaving.filter((each) => !running.includes(each)))
      await site.insist(`DELETE /groups/main/members/${id}?force=true`, undefined, 404);
    // Force would take away a vote or a last copy that these are still handing over.
    for (const id of running) {
      await site.insist(`DELETE /groups/main/members/${id}`, undefined, 404);
      await site.untilMembers('main', `no member ${id}`, (all) => all.every((member) => member.id !== id));
    }
    for (const id of site.outside) await site.discard(id);
    while (site.ids.length < SERVERS_MIN) await site.join();
    await site.untilStatusSucceeds();
    return site;
  }

  /** A server that was removed doesn't know the current members. */
  async #membersAtVoter(): Promise<readonly MemberView[]> {
    let members: readonly MemberView[] = [];
    await this.until('a voter lists the members', async () => {
      const id = this.any;
      const reply = await this.operator.attempt(`${id} GET /groups/main/members`);
      members = reply.status === 200 ? JSON.parse(reply.text).members : [];
      return votersOf(members).includes(id) ? null : describe(reply);
    });
    return members;
  }

  get ids(): readonly string[] {
    return this.operator.scene.cluster.nodes.map(({ id }) => id).filter((id) => !this.outside.has(id));
  }

  /** A random server, which runs if any does. */
  get any(): string {
    const running = this.ids.filter((id) => this.operator.running.includes(id));
    return this.operator.pick(running.length > 0 ? running : this.ids);
  }

  // ------------------------------------------------------------------------------------ requests

  /** Waits until `problemIn` returns null. */
  async until(what: string, problemIn: () => Promise<string | null>): Promise<void> {
    let problem: string | null = null;
    await this.operator.within(async () => {
      problem = await problemIn();
      return problem === null;
    }, WAIT_MS_MAX);
    this.operator.scene.check(problem === null, `${what}, but after ${WAIT_MS_MAX / 1000} s: ${problem}`);
  }

  /** Like Operator.insist, but through any server. `call`: the method and the path. */
  async insist(call: string, body?: object, ...statuses: readonly number[]): Promise<Reply> {
    let reply!: Reply;
    await this.until(`${call} must succeed`, async () => {
      reply = await this.operator.attempt(`${this.any} ${call}`, body);
      return (reply.status >= 200 && reply.status < 300) || statuses.includes(reply.status) ? null : describe(reply);
    });
    return reply;
  }

  async groups(): Promise<readonly GroupStatus[]> {
    return JSON.parse((await this.insist('GET /groups')).text).groups;
  }

  async members(group: string): Promise<readonly MemberView[]> {
    return JSON.parse((await this.insist(`GET /groups/${group}/members`)).text).members;
  }

  /** Waits until `paxmesh members` shows what the operator expects, without the warning of a node that hasn't joined yet. */
  untilMembers(group: string, what: string, holds: (members: readonly MemberView[]) => boolean): Promise<void> {
    return this.until(`${CATCHES_UP}: ${group} must have ${what}`, async () => {
      const { gid, members }: MembersView = JSON.parse((await this.insist(`GET /groups/${group}/members`)).text);
      if (gid === null) return 'the node has not joined yet';
      return holds(members)
        ? null
        : members.map(({ id, role, lastChosen }) => `${id} ${role} at ${lastChosen}`).join(', ');
    });
  }

  untilReady(id: string): Promise<void> {
    return this.until(`${CATCHES_UP}: ${id} must become ready`, async () => {
      const reply = await this.operator.attempt(`${id} GET /../readyz`);
      return reply.status === 200 ? null : this.#stderrOf(id) || describe(reply);
    });
  }

  /** Does what `paxmesh status --wait` does, and returns the reports that have ended the wait. */
  async untilStatusSucceeds(): Promise<readonly ClusterNode[]> {
    let nodes: readonly ClusterNode[] = [];
    await this.until(`${CATCHES_UP}: status --wait must succeed`, async () => {
      const reply = await this.operator.attempt(`${this.any} GET /cluster`);
      if (reply.status !== 200) return describe(reply);
      nodes = JSON.parse(reply.text).nodes;
      const members = nodes.flatMap(({ groups }) => groups).flatMap((group) => group.members);
      const needed = [...this.ids, ...members.filter(({ role }) => role !== 'standby').map(({ id }) => id)];
      const down = needed.find((id) => !nodes.some((node) => node.id === id && node.reachable));
      if (down !== undefined) return `${down} is down ${this.#stderrOf(down)}`;
      const failed = nodes.flatMap(({ id, groups }) =>
        groups
          .flatMap(({ checks }) => checks)
          .flatMap(({ ok, name, detail }) => (ok ? [] : `${id} ${name}: ${detail}`)),
      );
      return failed[0] ?? null;
    });
    return nodes;
  }

  #stderrOf(id: string): string {
    return this.operator.scene.cluster.nodes.find((node) => node.id === id && !node.isRunning)?.stderr ?? '';
  }

  // ------------------------------------------------------------------------------------ servers

  /** Starts a server with a new name and an empty store. It's `outside` until the caller has seen it ready. */
  async add(flags: readonly string[]): Promise<NodeProcess> {
    const id = `n${++this.#added}`;
    this.operator.tell(`the new server ${id} starts`);
    this.outside.add(id);
    const node = await this.operator.scene.cluster.join(id, this.#settings(id), flags);
    this.slowDown(this.#bytesPerSecond);
    return node;
  }

  async join(): Promise<void> {
    const { id } = await this.add(['--join']);
    await this.untilReady(id);
    this.outside.delete(id);
  }

  /** Kills a server, and throws its disk away. */
  async discard(id: string): Promise<void> {
    const { cluster, simulation } = this.operator.scene;
    const node = cluster.node(id);
    cluster.nodes.splice(cluster.nodes.indexOf(node), 1);
    this.outside.delete(id);
    await node.kill();
    simulation.nodes.replaceDisk(node);
  }

  /** A server that has created the cluster alone would create another one on an empty disk. */
  unsetSoleMember(id: string): void {
    const node = this.operator.scene.cluster.node(id);
    const { PAXMESH_MEMBERS: members, ...settings } = node.settings;
    if (members?.includes(',') === false) node.settings = settings;
  }

  /** Prepares a new cluster while all servers are stopped. Only `first` keeps its disk, and it gets two other members. */
  async keepOnly(first: string): Promise<void> {
    const { cluster, simulation } = this.operator.scene;
    const others = this.operator.shuffled(this.ids.filter((id) => id !== first));
    for (const id of others.slice(SERVERS_MIN - 1)) await this.discard(id);
    const members = cluster.nodes.map(({ id, url }) => `${id}=${url}`).join(',');
    for (const node of cluster.nodes) {
      const { PAXMESH_SEEDS: _, ...settings } = node.settings;
      node.settings = { ...settings, PAXMESH_MEMBERS: members };
      if (node.id !== first) simulation.nodes.replaceDisk(node);
    }
  }

  /** Starts the first server of a new cluster and then the others, and waits until all vote. */
  async startFrom(first: string): Promise<void> {
    this.operator.start(first);
    // A restored server isn't ready until another one has joined.
    await this.operator.insist(`${first} GET /../livez`);
    for (const id of this.operator.shuffled(this.ids)) {
      this.operator.start(id);
      await this.operator.wait(this.operator.pick([0, 3000]));
    }
    await this.untilMembers(MAIN, 'three voters', (members) => votersOf(members).length === SERVERS_MIN);
  }

  /** Limits the links between all servers, including those that are added later. */
  slowDown(bytesPerSecond: number): void {
    const { cluster, simulation } = this.operator.scene;
    this.#bytesPerSecond = bytesPerSecond;
    for (const from of cluster.nodes) {
      for (const to of cluster.nodes) simulation.network.slowDown(from.id, to.id, bytesPerSecond);
    }
  }

  /** Either all servers crash, or they're stopped one at a time. */
  async restartAll(): Promise<void> {
    const { operator, ids } = this;
    if (operator.oneIn(4)) {
      for (const id of ids) {
        operator.tell(`restarts ${id}`);
        const { status } = await operator.scene.cluster.node(id).stop();
        operator.scene.check(status === 0, `an ordinary stop exits with 0, but that of ${id} with ${status}`);
        operator.start(id);
        await this.untilReady(id);
      }
      return;
    }
    await Promise.all(ids.map((id) => operator.crash(id)));
    await pause(100);
    for (const id of ids) operator.start(id);
  }
}
