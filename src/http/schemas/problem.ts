// Problem documents (RFC 9457), the body of every answer that is not a success.
import { ERROR_CODES, type ErrorCode, PaxmeshError } from '../../engine/errors.js';
import { suggestion } from '../../engine/nearest-name.js';
import { BadCommand } from '../../state/command-fields.js';
import { type MalformedJson, UnknownField } from '../../state/format/json-text.js';
import { Type } from './type.js';

export { ERROR_CODES, type ErrorCode, PaxmeshError };

export const PROBLEM_TYPE = 'application/problem+json; charset=utf-8';

export const Problem = Type.Object(
  {
    type: Type.String({ description: 'Path on this node that describes the code' }),
    title: Type.String(),
    status: Type.Integer({ minimum: 400, maximum: 599 }),
    detail: Type.String({ description: 'What happened and what to do, for people' }),
    code: Type.String({ enum: [...ERROR_CODES], description: 'For programs' }),
    outcome: Type.String({
      enum: ['none', 'unknown', 'committed'],
      description:
        'The effect of the request. `none`: no attempt with its idempotency key was or will be applied. `unknown` with `attemptOutcome: none`: only an earlier attempt might have an effect',
    }),
    retryable: Type.Boolean({ description: 'The same request might succeed later' }),
  },
  {
    $id: 'Problem',
    additionalProperties: true,
    description:
      'Other members depend on the code, such as `firstKept`. `facts` is what your own state machine adds to its refusal',
  },
);

/** Returns the document as JSON. `mount`: what the paths of this API begin with. */
export function problemJson(error: PaxmeshError, mount = ''): string {
  return JSON.stringify({
    ...error.extensions,
    type: `${mount}/v1/errors#${error.code}`,
    title: titleOf(error.code),
    status: error.status,
    detail: error.message,
    code: error.code,
    outcome: error.outcome,
    retryable: error.retryable,
  });
}

export function titleOf(code: ErrorCode): string {
  return code.charAt(0).toUpperCase() + code.slice(1).replaceAll('-', ' ');
}

export function invalidRequest(detail: string): PaxmeshError {
  return new PaxmeshError('invalid-request', detail);
}

/** Whether a built-in machine does not know such a command or question. */
export function isBadCommand(error: unknown): error is BadCommand {
  return error instanceof BadCommand;
}

/** Names a field that is probably misspelled, and the known ones. */
export function unknownField(name: string, known: readonly string[]): string {
  return `unknown field ${name.slice(0, 80)}${suggestion(name, known)}; known are ${known.join(', ')}`;
}

export function faultOf(error: MalformedJson): string {
  return error instanceof UnknownField ? unknownField(error.field, error.known) : error.message;
}

/** Old positions are invalid after a restore or a recovery, or if the group was removed and added again. */
export function otherHistory(name: string, gid: string | null): PaxmeshError {
  // Requests that wait for the old group must not be applied to the new one.
  if (gid === null) return new PaxmeshError('catching-up', `this node does not know the gid of group ${name} yet`);
  const detail = `the history of group ${name} has changed, and its gid is now ${gid}`;
  return new PaxmeshError('precondition-failed', detail, { facts: { gid } });
}
