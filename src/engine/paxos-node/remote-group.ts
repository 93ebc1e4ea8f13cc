// A proxy through which an app in this process uses a group that only other nodes host. Asynchronous methods are forwarded to a
// host. Synchronous ones, such as `status`, answer from the views that came with a host's last reply, so they can be out of date.
import type { InstanceId, Millis } from '../../core/ids.js';
import type { GroupApi, ProgramGroup } from '../api.js';
import { PaxmeshError } from '../errors.js';
import { type GroupHosts, withoutSelfFlag } from '../fleet/group-hosts.js';
import type { Clock } from '../ports.js';
import type { Calls } from '../services/calls.js';
import { sleep } from '../sleep.js';
import type { CheckpointView, GroupStatus, MasterView, MembersView, RetentionView } from '../views.js';

const SERVICE = 'group';
/** Maximum duration of one long poll, in which a host delays its answer until the group has applied another instance. */
const WAIT_MS_MAX: Millis = 1000;
const RETRY_MS: Millis = 100;

/** The views from which the synchronous methods answer. This has nothing to do with the snapshot of a state machine. */
interface Snapshot {
  readonly status: GroupStatus;
  readonly members: MembersView;
  readonly preferred: string | null;
  readonly checkpoints: readonly CheckpointView[];
  readonly retention: RetentionView | null;
}

type Component = 'members' | 'master' | 'checkpoints';

interface GroupCall {
  readonly name: string;
  /** The method to call. Null makes this a long poll for a snapshot, which waits up to `waitMs` for an instance after `after`. */
  readonly method: readonly [component: Component, name: string, args: readonly unknown[]] | null;
  readonly after: InstanceId;
  readonly waitMs: Millis;
}

interface GroupAnswer {
  readonly result: unknown;
  readonly applied: InstanceId;
  readonly snapshot: Snapshot;
}

/** Serves the calls of RemoteGroups on other nodes. `find` returns a group if this node answers for it. */
export function serveGroups(calls: Calls, find: (name: string) => GroupApi | undefined): void {
  calls.serve<GroupCall>(SERVICE, async ({ name, method, after, waitMs }): Promise<GroupAnswer> => {
    const group = find(name);
    if (group === undefined) throw new PaxmeshError('catching-up', `the group ${name} is moving to other nodes`);
    const { log, members, master, checkpoints } = group;
    if (method === null && log.applied <= after) await log.waitUntil(() => log.applied > after, waitMs);
    const [component, called = '', args = []] = method ?? [];
    const methods =
      component && (group[component] as unknown as Record<string, (...args: readonly unknown[]) => unknown>);
    const result = await methods?.[called]?.(...args);
    const snapshot: Snapshot = {
      status: group.status(),
      members: members.list(),
      preferred: master.preferred,
      checkpoints: checkpoints.list(),
      retention: checkpoints.retention,
    };
    return { result, applied: log.applied, snapshot };
  });
}

export class RemoteGroup implements ProgramGroup {
  readonly log: ProgramGroup['log'];
  readonly members: ProgramGroup['members'];
  readonly master: ProgramGroup['master'];
  readonly checkpoints: ProgramGroup['checkpoints'];
  readonly #name: string;
  readonly #hosts: GroupHosts;
  readonly #calls: Calls;
  readonly #clock: Clock;
  #lastSnapshot: Snapshot | null = null;
  #applied: InstanceId = -1;
  #isRefreshing = false;

  constructor(name: string, hosts: GroupHosts, calls: Calls, clock: Clock) {
    this.#name = name;
    this.#hosts = hosts;
    this.#calls = calls;
    this.#clock = clock;
    const group = this;
    const remote = <Name extends string>(component: Component, ...names: readonly Name[]) => {
      const methods = names.map((each) => [each, (...args: unknown[]) => this.#call([component, each, args])]);
      return Object.fromEntries(methods) as Record<Name, (...args: unknown[]) => Promise<never>>;
    };
    const remoteMasterMethod = (name: string) => {
      return async (...args: unknown[]) => withoutSelfFlag((await this.#call(['master', name, args])) as MasterView);
    };
    this.log = {
      get applied() {
        return group.#applied;
      },
      waitUntil: (holds, waitMs, signal) => this.#waitUntil(holds, waitMs, signal),
    };
    this.members = {
      ...remote('members', 'add', 'update', 'remove', 'replace', 'readmit', 'resize'),
      move: () => Promise.reject(new PaxmeshError('not-a-member', `this node does not host the group ${name}`)),
      list: () => this.#snapshot.members,
    };
    this.master = {
      ...remote('master', 'prefer'),
      ...{
        release: remoteMasterMethod('release'),
        transfer: remoteMasterMethod('transfer'),
        setLease: remoteMasterMethod('setLease'),
      },
      view: () => this.status().master,
      get preferred() {
        return group.#snapshot.preferred;
      },
    };
    this.checkpoints = {
      ...remote('checkpoints', 'take', 'setRetention'),
      list: () => this.#snapshot.checkpoints,
      get retention() {
        const { retention } = group.#snapshot;
        if (retention !== null) return retention;
        throw new PaxmeshError('catching-up', `no node with the group ${name} has answered yet`);
      },
    };
  }

  status(): GroupStatus {
    const { status } = this.#snapshot;
    return { ...status, master: withoutSelfFlag(status.master) };
  }

  /** Returns the last snapshot, or a placeholder if there is none, and starts a refresh in the background. */
  get #snapshot(): Snapshot {
    if (!this.#isRefreshing) {
      this.#isRefreshing = true;
      void this.#refresh(0).finally(() => {
        this.#isRefreshing = false;
      });
    }
    if (this.#lastSnapshot !== null) return this.#lastSnapshot;
    const status = this.#hosts.placeholderStatus(this.#name);
    const voters = status.members.filter(({ role }) => role === 'voter').length;
    const members = { gid: null, version: -1, voters, members: status.members };
    return { status, members, preferred: null, checkpoints: [], retention: null };
  }

  async #waitUntil(holds: () => boolean, waitMs: Millis, signal?: AbortSignal): Promise<void> {
    const until = this.#clock.now() + waitMs;
    while (!holds() && signal?.aborted !== true && this.#clock.now() < until) {
      await this.#refresh(Math.min(until - this.#clock.now(), WAIT_MS_MAX));
    }
  }

  /**
   * Never throws. If no host answers, the snapshot is dropped, so that `status` reports the group as unavailable. Forwarded calls
   * throw the actual error.
   */
  async #refresh(waitMs: Millis): Promise<void> {
    try {
      await this.#call(null, waitMs);
    } catch {
      this.#lastSnapshot = null;
      await sleep(this.#clock, RETRY_MS);
    }
  }

  async #call(method: GroupCall['method'], waitMs = 0): Promise<unknown> {
    const name = this.#name;
    const call: GroupCall = { name, method, after: this.#applied, waitMs };
    try {
      const host = await this.#hosts.find(name);
      const { result, applied, snapshot } = await this.#calls.call<GroupAnswer>(host, SERVICE, call, method !== null);
      // Answers can arrive out of order, so an older snapshot must not replace a newer one.
      if (snapshot.status.applied >= (this.#lastSnapshot?.status.applied ?? -1)) this.#lastSnapshot = snapshot;
      this.#applied = Math.max(this.#applied, applied);
      return result;
    } catch (error) {
      if (error instanceof PaxmeshError && error.status >= 503) {
        this.#hosts.forget(name);
        // The group might come back from a recovery with a shorter log, so the applied instance must be able to go down.
        this.#applied = -1;
      }
      throw error;
    }
  }
}
