// The events of test/cluster/events.ts in one group of the world, and how to get them moved into pages.
import type { Paxmesh } from '../../packages/client/src/index.js';
import type { GroupStatus } from '../../src/engine/views.js';
import { Events, through } from '../cluster/events.js';
import { OPS } from '../cluster/servers.js';
import type { Operator } from './operator.js';

const IS_MOVED = 'old events are moved, and the log is trimmed past them';
/** The smallest `keepBytes`. */
export const KEEP_BYTES = 1024 * 1024;

export class MovedEvents extends Events {
  readonly group: string;
  readonly path: string;
  readonly #operator: Operator;

  constructor(operator: Operator, group: string) {
    super(operator.scene.random, (holds, message) => operator.scene.check(holds, message));
    this.#operator = operator;
    this.group = group;
    this.path = `/groups/${group}`;
  }

  /** Runs `work` with a client that only talks to this server. */
  on<Result>(id: string, work: (paxmesh: Paxmesh) => Promise<Result>): Promise<Result> {
    return through(this.#operator.scene.cluster.node(id).url, { group: this.group, token: OPS }, work);
  }

  writeMany(id: string, count: number): Promise<void> {
    return this.on(id, async (paxmesh) => {
      for (let left = count; left > 0; left--) await this.write(paxmesh);
    });
  }

  /** Changes one key this often, which leaves nothing to keep. */
  async writeGarbage(id: string, count: number, bytes: number): Promise<void> {
    const filler = 'f'.repeat(bytes);
    for (let left = count; left > 0; left--)
      await this.#operator.insist(`${id} PUT ${this.path}/kv/filler`, [left, filler]);
    await this.#operator.insist(`${id} DELETE ${this.path}/kv/filler`, undefined, 404);
  }

  /** Waits until the status of the group on each of these servers meets a rule. */
  async untilStatus(ids: readonly string[], rule: string, holds: (status: GroupStatus) => boolean): Promise<void> {
    for (const id of ids) {
      let last = 'no status';
      const isMet = await this.#operator.within(async () => {
        const { status, text } = await this.#operator.attempt(`${id} GET ${this.path}`);
        if (status !== 200) return false;
        const group: GroupStatus = JSON.parse(text);
        last = JSON.stringify(group, ['firstKept', 'applied', 'keptBytes', 'movedBytes']);
        return holds(group);
      });
      this.#operator.scene.check(isMet, `${rule}: ${id} has ${last}`);
    }
  }

  /** Fails unless these servers can only get the events up to this instance from pages. */
  untilMoved(ids: readonly string[], through = this.firstInstance): Promise<void> {
    return this.untilStatus(ids, IS_MOVED, ({ firstKept, movedBytes }) => movedBytes > 0 && firstKept > through);
  }

  async verifyOn(ids: readonly string[]): Promise<void> {
    for (const id of ids) await this.on(id, (paxmesh) => this.verify(paxmesh, id));
  }
}
