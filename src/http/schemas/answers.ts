// Answers of routes, as their schemas describe them.
import { Type } from './type.js';

/** For each content type its schema, or the name of its component. */
export type Content = Readonly<Record<string, object | string>>;

export const EVENTS: Content = { 'text/event-stream': Type.String() };

/** Returns an answer. Its body is the component with this name, or other content; without them it has none. */
export function answer(description: string, body?: string | Content, headers: object = {}) {
  return {
    description,
    ...(Object.keys(headers).length > 0 && { headers }),
    ...(body === undefined
      ? { type: 'null' }
      : { content: contentOf(typeof body === 'string' ? { 'application/json': body } : body) }),
  };
}

export function contentOf(content: Content) {
  const types = Object.entries(content).map(([type, schema]) => {
    return [type, { schema: typeof schema === 'string' ? { $ref: `${schema}#` } : schema }];
  });
  return Object.fromEntries(types);
}

/** With `route=redirect`. */
export const redirected = {
  description: 'With `route=redirect`: the master is elsewhere',
  headers: { Location: { type: 'string' } },
  type: 'null',
};

/** Returns response schemas for these statuses, and for any other problem. */
export function problems(...statuses: readonly number[]): Record<number | string, object> {
  const answer = (description: string) => ({
    description,
    content: { 'application/problem+json': { schema: { $ref: 'Problem#' } } },
  });
  const answers: Record<number | string, object> = {};
  for (const status of statuses) answers[status] = answer(STATUS_WORDS[status] ?? 'A problem');
  answers['4xx'] = answer('See `code` and `detail`');
  answers['5xx'] = answer('This node cannot do it now. `outcome` says whether it might have happened');
  return answers;
}

const STATUS_WORDS: Readonly<Record<number, string>> = {
  400: 'Invalid body, parameter or header',
  404: 'Not found',
  409: 'Conflicts with the current state',
  410: 'Trimmed from the log, or lost',
  412: 'A precondition failed',
  413: 'Larger than this node accepts',
  415: 'Unsupported `Content-Type` or `Content-Encoding`',
  422: 'The state machine rejected the command, or the idempotency key was used for another request',
  503: 'This node cannot serve it now; see Retry-After',
  504: 'The deadline passed; outcome unknown',
};
