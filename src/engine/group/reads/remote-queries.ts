// Passes queries to a voter that has their code. During a deploy or its rollback, a node can lack a machine from `defineMachine`,
// the function for a query's type, or the version in use. It still has the rows, but only the app's code can read them.
//
// All queries of a request go to one node, because they must see the same instance. That node never passes them on again.
import type { InstanceId, Millis, NodeId } from '../../../core/ids.js';
import type { ReplicatedState } from '../../../state/replicated-state.js';
import { PaxmeshError } from '../../errors.js';
import { errorOf, type Failure, failureOf } from '../../failures.js';
import type { Clock, PeerCalls } from '../../ports.js';
import type { ReadAnswer, ReadMode } from '../../views.js';
import type { AppCode } from '../peers/app-code.js';

const SERVICE = 'queries';
/** A node that answers this hasn't run the queries, so the next one is asked. */
const UNAVAILABLE = 503;

export interface MachineQuery {
  readonly machine: string;
  readonly query: unknown;
}

interface Request {
  readonly group: string;
  readonly queries: readonly MachineQuery[];
  readonly read: ReadMode | undefined;
  readonly minInstance: InstanceId;
  readonly timeoutMs: Millis;
}

type Answer = { readonly result: unknown } | Failure;
type Answers = ReadAnswer<readonly unknown[]>;

interface LocalQueries {
  queryHere(queries: readonly MachineQuery[], options: Omit<Request, 'group' | 'queries'>): Promise<Answers>;
}

/** What this component uses. */
interface Uses {
  readonly calls: PeerCalls | undefined;
  readonly clock: Clock;
  readonly code: AppCode;
  readonly name: string;
  readonly replicated: ReplicatedState;
}

/** `find` returns the queries of a group if this node has it. */
export function serveQueries(calls: PeerCalls, find: (group: string) => LocalQueries | undefined): void {
  calls.serve<Request>(SERVICE, async ({ group, queries, ...options }): Promise<ReadAnswer<readonly Answer[]>> => {
    const local = find(group);
    if (local === undefined) throw new PaxmeshError('catching-up', `the group ${group} is moving to other nodes`);
    const { answer, ...rest } = await local.queryHere(queries, options);
    return { ...rest, answer: answer.map((each) => (each instanceof Error ? failureOf(each) : { result: each })) };
  });
}

export class RemoteQueries {
  readonly #group: Uses;

  constructor(group: Uses) {
    this.#group = group;
  }

  /** Returns the other voters that can answer all of these queries, or none if this node can do as well. */
  nodesFor(queries: readonly MachineQuery[]): readonly NodeId[] {
    const { calls, code } = this.#group;
    if (calls === undefined || code.isUniform) return [];
    let nodes: readonly NodeId[] | null = null;
    let isLacking = false;
    for (const { machine, query } of queries) {
      const { type } = Object(query);
      const able = code.answerers(machine, typeof type === 'string' ? type : null);
      if (able.length === 0) continue;
      isLacking ||= !able.includes(code.self.node);
      nodes = (nodes ?? able).filter((id: NodeId) => able.includes(id));
    }
    return isLacking ? (nodes ?? []) : [];
  }

  /** Returns the answers of the first node that is available. The answer to a failed query is its error. */
  async ask(
    nodes: readonly NodeId[],
    asked: readonly MachineQuery[],
    { read, minInstance = -1 }: { readonly read?: ReadMode | undefined; readonly minInstance?: InstanceId | undefined },
    deadline: Millis,
  ): Promise<Answers> {
    const { calls, clock, name: group, replicated } = this.#group;
    const [node, ...others] = nodes as readonly [NodeId, ...NodeId[]];
    const queries = asked.map(({ machine, query }) => ({ machine, query }));
    const timeoutMs = Math.max(1, deadline - clock.now());
    // Even a local read must not show less than this node has, because its caller may have just written here.
    const request: Request = {
      group,
      queries,
      read,
      minInstance: Math.max(minInstance, replicated.applied),
      timeoutMs,
    };
    try {
      const { answer, ...rest } = await (calls as PeerCalls).call<ReadAnswer<readonly Answer[]>>(
        node,
        SERVICE,
        request,
        false,
        timeoutMs,
      );
      return { ...rest, answer: answer.map((each) => ('result' in each ? each.result : errorOf(each))) };
    } catch (error) {
      const isUnavailable = error instanceof PaxmeshError && error.status >= UNAVAILABLE;
      if (!isUnavailable || others.length === 0 || clock.now() >= deadline) throw error;
      return this.ask(others, asked, { read, minInstance }, deadline);
    }
  }
}
