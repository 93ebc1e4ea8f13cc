// Drops a field or a machine, unless code still declares it. That code would create it again with its next command, so the drop
// would only have reset data that the app still uses.
import type { FastifyRequest } from 'fastify';
import { PaxmeshError } from '../../../engine/errors.js';
import type { Declaring } from '../../../engine/group/peers/app-code.js';
import type { Committed } from '../../../engine/views.js';
import { lookUp } from '../../../http/machine-requests.js';
import { invalidRequest } from '../../../http/schemas/problem.js';
import { commandIn } from '../../../http/schemas/proposal.js';
import { APP_MACHINES } from '../../../state/app-machines.js';
import { jsonDraft } from '../../../state/state-machine.js';
import type { Inspection } from './inspector.js';
import type { Holders } from './machine-rows.js';
import type { RepairCommand } from './repairs.js';
import { commitRepair } from './requests.js';

/** The holders that one command releases, unless the group's limit for values needs fewer. */
const RELEASED_MAX = 2000;

interface Drop {
  readonly machine: string;
  readonly field?: string | undefined;
  readonly confirm?: string | undefined;
}

export function drop(
  request: FastifyRequest,
  { machine, field, confirm }: Drop,
): Promise<Pick<Committed, 'instanceId' | 'index'>> {
  const what = field === undefined ? `machine ${machine}` : `the field ${field} of machine ${machine}`;
  const command: RepairCommand = { op: 'drop', machine, field };
  return commitRepair(request, machine, JSON.stringify(command), (inspector) => {
    const rows = inspector.open(machine);
    const row = field === undefined ? undefined : rows.droppable(field);
    mustBeUndeclared(what, request.group.code.declaring(machine, field));
    if (confirm !== (field ?? machine))
      throw invalidRequest(`this deletes all data of ${what}; add ?confirm=${field ?? machine}`);
    const mayHoldShared = row !== undefined && rows.entriesOf(row)?.size && rows.shared?.table.size;
    return mayHoldShared ? () => releaseShared(request, machine, row.name) : undefined;
  });
}

function mustBeUndeclared(what: string, { members, unknown }: Declaring): void {
  const listed = (ids: readonly string[]): string => new Intl.ListFormat('en').format(ids);
  if (members.length > 0) {
    const advice = 'remove it from the app, and deploy that to all servers first';
    throw new PaxmeshError('precondition-failed', `the code on ${listed(members)} still declares ${what}; ${advice}`);
  }
  if (unknown.length === 0) return;
  const detail = `the code on ${listed(unknown)} might still declare ${what}; start or remove the servers that are down`;
  throw new PaxmeshError('precondition-failed', detail);
}

/** See Repair.#release. A slice without holders gets no command, which a full disk would refuse, because it frees nothing. */
async function releaseShared(request: FastifyRequest, machine: string, field: string): Promise<void> {
  let [holdsMax, hasDeleted] = [RELEASED_MAX, false];
  for (let next: number | null = 0; next !== null; ) {
    const after: number = next;
    try {
      const search: Inspection<Holders> = (inspector) => inspector.open(machine).holdersAfter(field, after, 1);
      const found = (await lookUp(APP_MACHINES, search, request)) as Holders;
      if (found.names.length === 0) ({ next } = found);
      else {
        next = await commitStep(request, { op: 'release', machine, field, after, holdsMax });
        hasDeleted = true;
      }
    } catch (error) {
      if (!(error instanceof PaxmeshError)) throw error;
      if (error.code === 'too-much-work' && holdsMax > 1) holdsMax = Math.ceil(holdsMax / 8);
      else if (!hasDeleted) throw error;
      else {
        const detail = `${error.message}; some entries are deleted already, so repeat the drop to finish it`;
        throw new PaxmeshError(error.code, detail, { outcome: 'unknown', cause: error });
      }
    }
    await request.server.node.budget.next();
  }
}

/** A step has the request's conditions, but the idempotency key is for the drop itself. */
async function commitStep(request: FastifyRequest, step: RepairCommand): Promise<number | null> {
  const command = {
    ...commandIn(request, APP_MACHINES, jsonDraft(step)),
    idempotencyKey: undefined,
    release: undefined,
  };
  const { result } = await request.group.proposals.submit(command, {
    deadline: request.context.deadline,
    isSystem: true,
  });
  return result as number | null;
}
