// An operation of the API is one statement: its path, what it takes, what it answers and what it does. The route, the checks of its
// requests and its part of openapi.yaml follow from it, and it gets the rules of request-rules.ts.
import type { FastifyContextConfig, FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import type { Static, TObject, TProperties, TSchema } from 'typebox';
import { anything, smallJson } from './bodies.js';
import { EXCEPTIONS, withRules } from './request-rules.js';
import { answer, type Content, contentOf, problems } from './schemas/answers.js';
import { GroupParams, IdempotencyKey, TimeoutQuery } from './schemas/parameters.js';
import { ReadQuery, readHeaders, WriteHeaders, WriteQuery } from './schemas/state.js';
import { ref, Type } from './schemas/type.js';

/** Without a component or content, the answer has no body. */
type Answer = readonly [description: string, content?: string | Content, headers?: object];

export interface Operation<Params extends TSchema = TSchema, Query extends TSchema = TSchema, Body = TSchema> {
  readonly id: string;
  readonly summary: string;
  readonly description?: string;
  readonly params?: Params;
  /** A change always takes `timeoutMs` too. */
  readonly query?: Query;
  readonly headers?: TSchema;
  /** A component for small JSON, which is checked. Content is for the document, and the operation gets the bytes. */
  readonly body?: Body;
  readonly bodyLimit?: number;
  /** By status. If there is one, it is the status of the answer; else `handler` sets it. */
  readonly answers: Readonly<Record<number, Answer>>;
  /** Headers of all these answers. */
  readonly answerHeaders?: object;
  /** Statuses of the problems to expect. */
  readonly problems?: readonly number[];
  readonly config?: FastifyContextConfig;
  readonly handler: (request: RequestOf<Params, Query, Body>, reply: FastifyReply) => unknown;
}

export type RequestOf<Params extends TSchema, Query extends TSchema, Body> = FastifyRequest<{
  Params: Static<Params>;
  Querystring: Static<Query>;
  Body: Body extends { readonly content: Content } ? Buffer | undefined : Body extends TSchema ? Static<Body> : unknown;
}>;

type Path = `${'GET' | 'POST' | 'PUT' | 'PATCH' | 'DELETE'} ${string}`;

const SMALL_BODY_BYTES_MAX = 16 * 1024;
/** Answers of these types are expensive, and a HEAD request would make one. */
const STREAMS = ['text/event-stream', 'application/octet-stream'];
const GROUP_READ_PROBLEMS = [404];
const CHANGE_PROBLEMS = [400, 404, 503, 504];
const KEY_HEADERS = Type.Object({ 'Idempotency-Key': Type.Optional(IdempotencyKey) });
const REPLAYED_HEADER = {
  'Idempotency-Replayed': {
    description: 'This is the answer to an earlier request with the same key',
    type: 'string',
    enum: ['true'],
  },
};

/** What the reads of all features have in common. */
export const stateRead = { query: ReadQuery, answerHeaders: readHeaders, problems: [400, 404, 503] } as const;
export const stateWrite = {
  query: WriteQuery,
  headers: Type.Object(WriteHeaders),
  problems: [400, 503, 504],
  config: { role: 'write' },
} as const;

/** Returns a function that adds operations to the routes of this scope. */
export function operations(app: FastifyInstance, tag: string) {
  const isOfGroup = app.prefix.includes(':group');
  return <
    Params extends TSchema = typeof GroupParams,
    Query extends TSchema = typeof TimeoutQuery,
    Body extends TSchema | { readonly content: Content } = TSchema,
  >(
    path: Path,
    operation: Operation<Params, Query, Body>,
  ): void => {
    const [method = '', url = ''] = path.split(' ');
    const isRead = method === 'GET';
    const { id, summary, description, body, answers, config, params = isOfGroup ? GroupParams : undefined } = operation;
    const takesKey = !isRead && !(id in EXCEPTIONS.key);
    const query = isRead ? operation.query : merged(operation.query, TimeoutQuery);
    const headers = takesKey ? merged(KEY_HEADERS, operation.headers) : operation.headers;
    const answerHeaders = { ...operation.answerHeaders, ...(takesKey && REPLAYED_HEADER) };
    const hasDeadline = 'timeoutMs' in propertiesOf(query) && !(id in EXCEPTIONS.deadline);
    const mayWrite = !isRead && config?.role !== 'read';
    const handler = withRules({ id, takesKey, hasDeadline, mayWrite }, operation.handler as never);
    const { problems: expected = isRead ? (isOfGroup ? GROUP_READ_PROBLEMS : []) : CHANGE_PROBLEMS } = operation;
    const isBytes = body !== undefined && 'content' in body;
    const { bodyLimit = isBytes ? undefined : SMALL_BODY_BYTES_MAX } = operation;
    const response = Object.entries(answers).map(([status, [words, content, more]]) => {
      return [status, answer(words, content, { ...answerHeaders, ...more })];
    });
    const [status, ...others] = Object.keys(answers);
    const isStream = Object.values(answers).some(([, content]) => {
      return typeof content === 'object' && STREAMS.some((type) => type in content);
    });
    const schema = {
      operationId: id,
      summary,
      description,
      tags: [tag],
      security: config?.role === 'open' ? [] : undefined,
      params,
      querystring: query,
      headers,
      body: isBytes ? { content: contentOf(body.content) } : body && ref(body),
      response: { ...Object.fromEntries(response), ...problems(...expected) },
    };
    app.route({
      method,
      url,
      exposeHeadRoute: !isStream,
      ...(bodyLimit !== undefined && { bodyLimit }),
      config: { receive: isBytes ? anything : smallJson, ignoresKey: !takesKey, ...config },
      // Fastify warns of members that are undefined.
      schema: Object.fromEntries(Object.entries(schema).filter(([, member]) => member !== undefined)),
      handler: (others.length > 0 || status === '200' ? handler : withStatus(Number(status), handler)) as never,
    });
  };
}

function propertiesOf(schema: TSchema | undefined): TProperties {
  return (schema as TObject | undefined)?.properties ?? {};
}

function merged(one: TSchema | undefined, other: TSchema | undefined): TSchema {
  return Type.Object({ ...propertiesOf(one), ...propertiesOf(other) });
}

function withStatus<Request>(
  status: number,
  handler: (request: Request, reply: FastifyReply) => unknown,
): typeof handler {
  return (request, reply) => handler(request, reply.code(status));
}
