// Problem documents (RFC 9457), the body of every answer that is not a success.
import { BadCommand, type Check, orBadCommand, UnknownField } from '../../base/checks.js';
import { suggestion } from '../../base/nearest-name.js';
import { ERROR_CODES, type ErrorCode, otherHistory, PaxmeshError } from '../../engine/errors.js';
import { Type } from './type.js';

export { BadCommand, ERROR_CODES, type ErrorCode, otherHistory, PaxmeshError };

export const PROBLEM_TYPE = 'application/problem+json; charset=utf-8';

export const Problem = Type.Object(
  {
    type: Type.String({ description: 'Path on this node that describes the code' }),
    title: Type.String(),
    status: Type.Integer({ minimum: 400, maximum: 599 }),
    detail: Type.String({ description: 'A human-readable description of what happened and what to do' }),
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
      'Other members depend on the code, such as `firstKept`. `cancel` is the path at which a `DELETE` cancels the idempotency key of a request with an unknown outcome. `unanswered` means that the request was passed on and no answer came back, so a retry should have `Paxmesh-Retry`. `details` is what your own state machine adds to its refusal',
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

/** Returns the error as one of many answers. */
export function problemLine({ extensions, status, code, outcome, retryable, message }: PaxmeshError): string {
  return `${JSON.stringify({ ...extensions, status, code, outcome, retryable, detail: message })}\n`;
}

export function titleOf(code: ErrorCode): string {
  return code.charAt(0).toUpperCase() + code.slice(1).replaceAll('-', ' ');
}

export function invalidRequest(detail: string): PaxmeshError {
  return new PaxmeshError('invalid-request', detail);
}

/** For a field that is probably misspelled, adds the known ones. */
export function faultOf(error: BadCommand): string {
  if (!(error instanceof UnknownField)) return error.message;
  return `${error.message}${suggestion(error.field, error.known)}; known are ${error.known.join(', ')}`;
}

/** Returns what `check` makes of the value. Throws invalid-request. */
export function checked<T>(check: Check<T>, value: unknown, name: string): T {
  const result = orBadCommand(() => check(value, name));
  if (result instanceof BadCommand) throw invalidRequest(faultOf(result));
  return result;
}
