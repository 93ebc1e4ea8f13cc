// Declares the routes of the HTTP API. An "operation" is OpenAPI's term for one method on one path. Each is declared once:
//
//     const on = operations(app, 'Node');               // 'Node' is the OpenAPI tag
//     on('GET /tokens', {
//       id: 'listTokens',
//       summary: 'List the tokens, without their values',
//       config: { role: 'admin' },
//       answers: { 200: ['The tokens', 'TokenList'] },  // status: [description, schema of the body]
//       problems: [401, 403],                           // statuses of the documented errors
//       handler: () => ({ tokens }),
//     });
//
// The Fastify route, the validation of its requests, the types in its handler and its section of openapi.yaml are all derived from
// that declaration, so they can't drift apart. The handler is also wrapped by `withRules` (request-rules.ts), so that no route can
// forget the deadline, the idempotency key or the second check of the token.
//
// Much is implied by the method and the scope:
//
// - Every method but GET accepts the query parameter `timeoutMs` and the header `Idempotency-Key`, and documents the response
//   header `Idempotency-Replayed`. Operations listed in `EXCEPTIONS.key` get neither header.
// - An operation has a deadline if its query has `timeoutMs`, unless it's listed in `EXCEPTIONS.deadline`.
// - In a scope whose prefix has `:group`, the path parameters default to `GroupParams`.
//
// A "component" is a schema with an `$id`, which openapi.yaml lists under that name. A "problem" is an error response (RFC 9457).
import type { FastifyContextConfig, FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import type { Static, TObject, TProperties, TSchema } from 'typebox';
import { anything, smallJson } from './bodies.js';
import { EXCEPTIONS, withRules } from './request-rules.js';
import { answer, type Content, contentOf, problems } from './schemas/answers.js';
import { GroupParams, IdempotencyKey, TimeoutQuery } from './schemas/parameters.js';
import { ReadQuery, readHeaders, WriteHeaders, WriteQuery } from './schemas/state.js';
import { ref, Type } from './schemas/type.js';

/** One documented response. `content` is a component's name, or a schema for each content type. Omit it if there is no body. */
type Answer = readonly [description: string, content?: string | Content, headers?: object];

export interface Operation<Params extends TSchema = TSchema, Query extends TSchema = TSchema, Body = TSchema> {
  /** The `operationId` in openapi.yaml, and the key in `EXCEPTIONS`. */
  readonly id: string;
  readonly summary: string;
  readonly description?: string;
  readonly params?: Params;
  /** The query parameters. `timeoutMs` is added for every method but GET. */
  readonly query?: Query;
  readonly headers?: TSchema;
  /**
   * Either a component or `{ content }`. With a component, the body is parsed as JSON and validated. With `{ content }`, the
   * schemas are only documentation, and the handler gets the raw bytes.
   */
  readonly body?: Body;
  /** In bytes. Default: 16 KiB, or the server's limit for a raw body. */
  readonly bodyLimit?: number;
  /** The responses other than problems, by status. A single status is set automatically. With several, `handler` must set it. */
  readonly answers: Readonly<Record<number, Answer>>;
  /** Response headers that are documented for every entry of `answers`. */
  readonly answerHeaders?: object;
  /** The error statuses to document. Default: WRITE_PROBLEMS, or for a GET, 404 within a group and none elsewhere. */
  readonly problems?: readonly number[];
  readonly config?: FastifyContextConfig;
  readonly handler: (request: RequestOf<Params, Query, Body>, reply: FastifyReply) => unknown;
}

/** The request that a handler gets, typed by the operation's schemas. */
export type RequestOf<Params extends TSchema, Query extends TSchema, Body> = FastifyRequest<{
  Params: Static<Params>;
  Querystring: Static<Query>;
  Body: Body extends { readonly content: Content } ? Buffer | undefined : Body extends TSchema ? Static<Body> : unknown;
}>;

type Path = `${'GET' | 'POST' | 'PUT' | 'PATCH' | 'DELETE'} ${string}`;

const SMALL_BODY_BYTES_MAX = 16 * 1024;
/** Routes with these response types get no HEAD route, because Fastify would run the whole handler and discard the stream. */
const STREAM_TYPES = ['text/event-stream', 'application/octet-stream'];
const GROUP_READ_PROBLEMS = [404];
const WRITE_PROBLEMS = [400, 404, 503, 504];
const KEY_HEADERS = Type.Object({ 'Idempotency-Key': Type.Optional(IdempotencyKey) });
const REPLAYED_HEADER = {
  'Idempotency-Replayed': {
    description: 'This is the answer to an earlier request with the same key',
    type: 'string',
    enum: ['true'],
  },
};

/** Shared fields for the operations that read a feature's state. Spread them into the declaration. */
export const stateRead = { query: ReadQuery, answerHeaders: readHeaders, problems: [400, 404, 503] } as const;
/** Shared fields for the operations that write a feature's state. */
export const stateWrite = {
  query: WriteQuery,
  headers: Type.Object(WriteHeaders),
  problems: [400, 503, 504],
  config: { role: 'write' },
} as const;

/** Returns a function that registers an operation in the Fastify scope `app`. `tag` groups the operations in openapi.yaml. */
export function operations(app: FastifyInstance, tag: string) {
  const isGroupScope = app.prefix.includes(':group');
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
    const {
      id,
      summary,
      description,
      body,
      answers,
      config,
      params = isGroupScope ? GroupParams : undefined,
    } = operation;
    const takesKey = !isRead && !(id in EXCEPTIONS.key);
    const query = isRead ? operation.query : mergeProperties(operation.query, TimeoutQuery);
    const headers = takesKey ? mergeProperties(KEY_HEADERS, operation.headers) : operation.headers;
    const answerHeaders = { ...operation.answerHeaders, ...(takesKey && REPLAYED_HEADER) };
    const hasDeadline = 'timeoutMs' in propertiesOf(query) && !(id in EXCEPTIONS.deadline);
    // A POST that only needs the role `read` changes nothing, so its timeout isn't reported as a write that might take effect.
    const mayWrite = !isRead && config?.role !== 'read';
    const handler = withRules({ id, takesKey, hasDeadline, mayWrite }, operation.handler as never);
    const { problems: problemStatuses = isRead ? (isGroupScope ? GROUP_READ_PROBLEMS : []) : WRITE_PROBLEMS } =
      operation;
    const hasRawBody = body !== undefined && 'content' in body;
    const { bodyLimit = hasRawBody ? undefined : SMALL_BODY_BYTES_MAX } = operation;
    const response = Object.entries(answers).map(([status, [text, content, ownHeaders]]) => {
      return [status, answer(text, content, { ...answerHeaders, ...ownHeaders })];
    });
    const [status, ...otherStatuses] = Object.keys(answers);
    const isStream = Object.values(answers).some(([, content]) => {
      return typeof content === 'object' && STREAM_TYPES.some((type) => type in content);
    });
    // Fastify validates requests with this schema, and openapi.yaml is generated from it.
    const schema = {
      operationId: id,
      summary,
      description,
      tags: [tag],
      security: config?.role === 'open' ? [] : undefined,
      params,
      querystring: query,
      headers,
      body: hasRawBody ? { content: contentOf(body.content) } : body && ref(body),
      response: { ...Object.fromEntries(response), ...problems(...problemStatuses) },
    };
    app.route({
      method,
      url,
      exposeHeadRoute: !isStream,
      ...(bodyLimit !== undefined && { bodyLimit }),
      config: { receive: hasRawBody ? anything : smallJson, ignoresKey: !takesKey, ...config },
      // Fastify logs a warning for a part of a schema that is present but undefined.
      schema: Object.fromEntries(Object.entries(schema).filter(([, member]) => member !== undefined)),
      handler: (otherStatuses.length > 0 || status === '200' ? handler : withStatus(Number(status), handler)) as never,
    });
  };
}

function propertiesOf(schema: TSchema | undefined): TProperties {
  return (schema as TObject | undefined)?.properties ?? {};
}

function mergeProperties(one: TSchema | undefined, other: TSchema | undefined): TSchema {
  return Type.Object({ ...propertiesOf(one), ...propertiesOf(other) });
}

function withStatus<Request>(
  status: number,
  handler: (request: Request, reply: FastifyReply) => unknown,
): typeof handler {
  return (request, reply) => handler(request, reply.code(status));
}
