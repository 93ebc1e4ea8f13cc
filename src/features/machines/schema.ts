// Checks a caller's command against a definition.
import type { AnyMachine, SchemaIssue } from '../../../packages/client/src/define-machine.js';
import { isPaxmeshError } from '../../../packages/client/src/errors.js';
import { roundingProblem } from '../../../packages/client/src/parse-json.js';
import { checkForMachine, stringifyForMachine } from '../../../packages/client/src/stringify-json.js';
import { asBuffer } from '../../base/bytes.js';
import { PaxmeshError } from '../../engine/errors.js';
import { type Draft, WrongReturn } from '../../state/state-machine.js';
import { type AnyHandlers, typeProblem } from './handlers.js';

const ISSUES_MAX = 10;

/** Throws invalid-request if parsing a caller's command would round one of its numbers. */
export function checkNumbers(machine: string, { encoding, bytes }: Draft): void {
  const problem = encoding === 'json' ? roundingProblem(asBuffer(bytes).toString()) : null;
  if (problem !== null) throw invalid(`machine ${machine} does not accept the command (${problem})`);
}

/** Returns the draft of a command that `accepted` has returned. */
export function draftOfAccepted(command: unknown): Draft {
  return { encoding: 'json', bytes: Buffer.from(stringifyForMachine(command)) };
}

/** Returns the command for the log. Throws invalid-request, and machine-failed if the schema itself is at fault. */
export function accepted(definition: AnyMachine, sent: unknown): unknown {
  const { name, apply } = definition;
  const { value, issues: found = [] } = validated(definition, sent);
  const problem = found.length > 0 ? null : typeProblem(apply, value);
  if (problem === null && found.length === 0) return value;
  const issues = found.slice(0, ISSUES_MAX).map(({ message, path = [] }) => {
    return { path: path.map((step) => String(typeof step === 'object' ? step.key : step)).join('.'), message };
  });
  const list = problem ?? issues.map(({ path, message }) => (path === '' ? message : `${path}: ${message}`)).join(', ');
  const details = { issues: problem === null ? issues : [{ path: 'type', message: problem }] };
  throw invalid(`machine ${name} does not accept the command (${list})`, details);
}

/** Returns the output of the schema, or at least one issue. Throws machine-failed. */
function validated({ name, schema }: AnyMachine, value: unknown): { value?: unknown; issues?: readonly SchemaIssue[] } {
  if (schema === undefined) return { value };
  try {
    const result = schema['~standard'].validate(value);
    if (result instanceof Promise) {
      result.catch(() => undefined);
      throw new WrongReturn('it must not be asynchronous');
    }
    if (result.issues !== undefined)
      return { issues: result.issues.length > 0 ? result.issues : [{ message: 'invalid' }] };
    checkForMachine(result.value);
    return { value: result.value };
  } catch (cause) {
    const detail = `the schema of machine ${name} failed: ${(cause as Error).message}`;
    throw new PaxmeshError('machine-failed', detail, { outcome: 'none', cause });
  }
}

export function invalid(detail: string, details = {}): PaxmeshError {
  return new PaxmeshError('invalid-request', detail, { details });
}

/** Returns the functions for a query. Throws unknown-machine and invalid-request. */
export function queryHandlers({ name, query: handlers }: AnyMachine, query: unknown): AnyHandlers {
  if (handlers === undefined) throw new PaxmeshError('unknown-machine', `machine ${name} does not support queries`);
  const problem = typeProblem(handlers, query);
  if (problem !== null) throw invalid(`machine ${name} does not accept the query (${problem})`);
  return handlers;
}

/** Returns what the caller of a query gets for its error. */
export function queryError(error: unknown): unknown {
  if (!isPaxmeshError(error, 'command-rejected')) return error;
  return new PaxmeshError('command-rejected', error.message, { details: { details: error.details } });
}
