// What the routes for looking into a machine share: reading keys and values, finding the machine, and proposing a repair.
import type { FastifyReply, FastifyRequest } from 'fastify';
import { roundingProblem } from '../../../../packages/client/src/parse-json.js';
import { jsonScan, MalformedJson, withoutPause } from '../../../base/json-text.js';
import { suggestion } from '../../../base/nearest-name.js';
import { PaxmeshError } from '../../../engine/errors.js';
import type { Committed } from '../../../engine/views.js';
import { ask, lookUp, proposeTo } from '../../../http/machine-requests.js';
import { invalidRequest } from '../../../http/schemas/problem.js';
import { APP_MACHINES } from '../../../state/app-machines.js';
import { DEPTH_MAX } from '../objects/encoder.js';
import type { Inspection, Inspector } from './inspector.js';
import { LITERAL } from './print.js';

type Step = (() => Promise<void>) | undefined;

/** A Map in a Map is three levels of JSON. */
const JSON_DEPTH_MAX = 3 * DEPTH_MAX + 1;

/** Returns the text, if it's JSON that parsing doesn't change. Throws invalid-request. */
export function checkedJson(text: string, what: 'key' | 'value'): string {
  try {
    withoutPause(jsonScan(Buffer.from(text), JSON_DEPTH_MAX));
  } catch (error) {
    if (!(error instanceof MalformedJson)) throw error;
    throw invalidRequest(`the ${what} is ${error.message}; a string needs double quotes`);
  }
  const problem = roundingProblem(text);
  if (problem !== null) throw invalidRequest(`in the ${what}, ${problem}, or as {"$":"bigint","v":"…"}`);
  return text;
}

/** Reads a key as print.ts writes it. Throws invalid-request. */
export function keyIn(text: string | undefined): unknown {
  if (text === undefined) return undefined;
  if (text === '') throw invalidRequest('the key is empty; write the empty string as ""');
  return /^\s*["{[]/.test(text) || LITERAL.test(text) ? JSON.parse(checkedJson(text, 'key')) : text;
}

/** Answers a read, as fresh as the request wants it. */
export function inspect<Answer>(
  request: FastifyRequest,
  reply: FastifyReply,
  read: Inspection<Answer>,
): Promise<Answer> {
  return ask(APP_MACHINES, read, request, reply) as Promise<Answer>;
}

/** Throws why the machine has no rows. */
export function mustHaveRows({ group }: FastifyRequest, inspector: Inspector, machine: string): void {
  if (inspector.versionOf(machine) > 0) return;
  const { machines, machineVersions } = group.status();
  if (machines.includes(machine) && !inspector.code.has(machine))
    throw invalidRequest(`machine ${machine} is a low-level machine, so it has no rows; query it instead`);
  if (group.code.declaring(machine).members.length > 0)
    throw new PaxmeshError('key-not-found', `machine ${machine} has no rows until its first command`);
  const meant = suggestion(machine, [...machines, ...Object.keys(machineVersions)]);
  throw new PaxmeshError('unknown-machine', `there is no machine ${machine}${meant}`);
}

/** Commits the JSON of a repair, once for the request's idempotency key. `check` gets the current rows, and can return a step that must come first. */
export async function commitRepair(
  request: FastifyRequest,
  machine: string,
  json: string,
  check?: (inspector: Inspector) => Step,
): Promise<Pick<Committed, 'instanceId' | 'index'>> {
  const { group, context } = request;
  const checked: Inspection<Step> = (inspector) => {
    mustHaveRows(request, inspector, machine);
    return check?.(inspector);
  };
  const { instanceId, index } = await group.proposals.once(context, async () => {
    const step = (await lookUp(APP_MACHINES, checked, request)) as Step;
    await step?.();
    return proposeTo(APP_MACHINES, json, request, { digest: context.idempotency?.digest, isSystem: true });
  });
  return { instanceId, index };
}
