// Looking into machines, and repairing them. Everything but the types of queries needs the role admin, because rows are private.
import type { FastifyPluginAsync, FastifyRequest } from 'fastify';
import { jsonText, sendJson } from '../../../http/bodies.js';
import { operations, stateRead, stateWrite } from '../../../http/operations.js';
import { invalidRequest } from '../../../http/schemas/problem.js';
import { Type } from '../../../http/schemas/type.js';
import { drop } from './drop.js';
import type { Contents, Inspector } from './inspector.js';
import type { RepairCommand } from './repairs.js';
import { checkedJson, commitRepair, inspect, keyIn, mustHaveRows } from './requests.js';
import {
  DeleteRowQuery,
  DropQuery,
  type MachineItem,
  MachineParams,
  PutRowQuery,
  RowHeaders,
  RowsQuery,
  TimersQuery,
} from './schemas.js';

const VALUES =
  'A value that JSON lacks is an object with the member `$`, such as `{"$":"Date","v":"2027-01-15T08:00:00.000Z"}`.';
const NO_CONTENTS: Contents = { rows: null, bytes: null, fields: [], fieldCount: 0, failingTimers: 0 };

const inspectRoutes: FastifyPluginAsync = async (app) => {
  const on = operations(app, 'Machines');
  const config = { role: 'admin' } as const;
  const read = { ...stateRead, config, params: MachineParams, problems: [400, 403, 404, 422, 503] };
  const write = {
    ...stateWrite,
    config,
    params: MachineParams,
    answers: { 200: ['Committed', 'Repaired'] },
    problems: [400, 403, 404, 412, 422, 503, 504],
  } as const;

  on('GET /machines', {
    ...stateRead,
    config,
    id: 'listMachines',
    summary: 'List the machines, with their fields, sizes, timers and failures',
    answers: { 200: ['Sorted by name', 'MachineList'] },
    problems: [400, 403, 503],
    handler: (request, reply) => inspect(request, reply, (inspector) => ({ machines: listOf(request, inspector) })),
  });

  on('GET /machines/:name/queries', {
    ...stateRead,
    params: MachineParams,
    id: 'listQueryTypes',
    summary: "List the types of a machine's queries",
    answers: { 200: ["As in this node's code", 'QueryTypes'] },
    problems: [400, 422, 503],
    handler: (request, reply) =>
      inspect(request, reply, (inspector) => {
        const { name } = request.params;
        const code = inspector.code.get(name);
        if (request.group.code.declaring(name).members.length === 0) mustHaveRows(request, inspector, name);
        return { types: code?.queryTypes.get(inspector.versionOf(name) || code.version) ?? null };
      }),
  });

  on('GET /machines/:name/rows', {
    ...read,
    id: 'listRows',
    summary: "List a machine's fields, or the entries of one, in the order of their insertion",
    description: `With \`prefix\`, a page can have few items or none before the last one. ${VALUES}`,
    query: RowsQuery,
    answers: { 200: ['A page', 'RowPage'] },
    problems: [400, 403, 404, 412, 422, 503],
    handler: async (request, reply) => {
      const { name } = request.params;
      const { prefix = '', limit = 100, key, ...others } = request.query;
      if (key !== undefined && others.field === undefined) throw invalidRequest('key needs a field');
      const asked = { ...others, prefix, limit, key: keyIn(key) };
      const page = await inspect(request, reply, (inspector) => {
        mustHaveRows(request, inspector, name);
        return inspector.rowPage(name, asked);
      });
      return sendJson(reply, page);
    },
  });

  on('PUT /machines/:name/rows', {
    ...write,
    id: 'putRow',
    summary: 'Repair a field or an entry',
    description: `The machine's code doesn't run, so nothing checks the value against its types. ${VALUES}`,
    query: PutRowQuery,
    headers: RowHeaders,
    body: { content: { 'application/json': Type.Unknown({ description: 'The new value' }) } },
    config: { ...config, receive: jsonText },
    problems: [...write.problems, 413],
    handler: (request) => {
      const { field, key, create } = request.query;
      const { name: machine } = request.params;
      const value = checkedJson(request.body?.toString() ?? '', 'value');
      const head = { op: 'put', machine, field, key: keyIn(key), create, ifMatch: request.raw.headers['if-match'] };
      // The value stays text, because JSON.stringify would turn -0 into 0.
      return commitRepair(request, machine, `${JSON.stringify(head).slice(0, -1)},"value":${value}}`);
    },
  });

  on('DELETE /machines/:name/rows', {
    ...write,
    id: 'deleteRow',
    summary: 'Delete an entry of a Map or a Set',
    query: DeleteRowQuery,
    headers: RowHeaders,
    handler: (request) => {
      const { field, key } = request.query;
      const { name: machine } = request.params;
      const ifMatch = request.raw.headers['if-match'];
      const command: RepairCommand = { op: 'delete', machine, field, key: keyIn(key), ifMatch };
      return commitRepair(request, machine, JSON.stringify(command));
    },
  });

  on('GET /machines/:name/timers', {
    ...read,
    id: 'listTimers',
    summary: "List a machine's timers, in the order in which they are due",
    query: TimersQuery,
    answers: { 200: ['A page', 'TimerPage'] },
    handler: async (request, reply) => {
      const { name } = request.params;
      const { failing = false, after, limit = 100 } = request.query;
      const page = await inspect(request, reply, (inspector, timeMs) => {
        mustHaveRows(request, inspector, name);
        return inspector.timerPage(name, { failing, after, limit }, { timeMs, wallMs: Date.now() });
      });
      return sendJson(reply, JSON.stringify(page));
    },
  });

  on('DELETE /machines/:name', {
    ...write,
    id: 'dropMachine',
    summary: 'Delete a field, or a machine with its timers',
    description: "It's refused with 412 while the code of any member declares it, including members that are down.",
    query: DropQuery,
    handler: (request) => drop(request, { ...request.query, machine: request.params.name }),
  });
};

function listOf({ group }: FastifyRequest, inspector: Inspector): readonly MachineItem[] {
  const { machines, machineVersions, machineActivity } = group.status();
  const [versions, activities] = [new Map(Object.entries(machineVersions)), new Map(Object.entries(machineActivity))];
  return [...new Set([...machines, ...versions.keys()])].sort().map((name) => {
    const { timers = 0, failures = 0, lastFailure = null } = activities.get(name) ?? {};
    const contents = inspector.versionOf(name) > 0 ? inspector.contentsOf(name) : NO_CONTENTS;
    const withoutCode = [...group.code.lacking(name)];
    return { name, version: versions.get(name) ?? 0, ...contents, timers, failures, lastFailure, withoutCode };
  });
}

export default inspectRoutes;
