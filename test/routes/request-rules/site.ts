// Sends the example of any operation of openapi.yaml to a cluster, and finds out what that has changed.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import http from 'node:http';
import { type Operation, resolve } from '../../openapi.js';

/** After one lease, a master of several groups hands one over, which would count as the effect of whichever request is running. */
export const LEASE_MS = 600_000;
export const OPS = 'a-token-of-the-settings';

/** A way into a cluster that has the servers a, b and c, the token OPS and the machines in auction.ts. */
export interface Site {
  /** Where the requests under test go. */
  readonly url: string;
  /** Where the requests go that prepare them. */
  readonly otherUrl: string;
  readonly group: string;
  /** The group whose members change. It must exist, and two members that it doesn't have yet must be able to join it. */
  readonly crew: { readonly group: string; readonly newcomers: readonly [Newcomer, Newcomer] };
  /** The operations that can't succeed in this kind of cluster, with the code of their refusal. */
  readonly refusals: Readonly<Record<string, string>>;
  /** How much longer than its deadline an answer can take. */
  readonly slackMs: number;
  /** Gives a voter of `main` an empty store, and returns its id. */
  loseStore(): Promise<string>;
  /** Freezes enough servers that nothing can be committed. They keep their connections. Returns the function that ends this. */
  freeze(): Promise<() => Promise<void>>;
}

interface Newcomer {
  readonly id: string;
  readonly url?: string;
}

/** What a request has in place of its example. */
export interface Variant {
  /** Parameters of the path and of the query. */
  readonly parameters?: Readonly<Record<string, string | number | boolean>>;
  readonly body?: unknown;
  readonly key?: string;
  readonly token?: string | null;
  readonly spelling?: (path: string) => string;
}

export interface Answer {
  readonly status: number;
  readonly headers: Headers;
  readonly text: string;
  // biome-ignore lint/suspicious/noExplicitAny: it's the answer of any operation.
  readonly json: any;
}

export function hasParameter({ parameters }: Operation, name: string): boolean {
  return parameters.some((each) => each.name === name);
}

export function addressOf(site: Site, operation: Operation, { parameters = {}, spelling }: Variant = {}): string {
  const examples = operation.parameters
    .filter((each) => each.in === 'path' || (each.in === 'query' && each.required))
    .map((each) => [each.name, each.in === 'path' ? each.example : 'any']);
  const query = new URLSearchParams({
    ...Object.fromEntries(examples),
    ...(hasParameter(operation, 'group') && { group: site.group }),
    ...parameters,
  });
  const path = operation.path.replace(/\{(\w+)\}/g, (_, name: string) => {
    const value = encodeURIComponent(
      query.get(name) ?? assert.fail(`${operation.operationId} has no example for ${name}`),
    );
    query.delete(name);
    return value;
  });
  return `${site.url}${spelling?.(path) ?? path}?${query}`;
}

function requestOf(operation: Operation, variant: Variant) {
  const [type, content] = Object.entries(operation.requestBody?.content ?? {})[0] ?? [];
  const { key, token = OPS, body = content && (content.example ?? resolve(content.schema).examples?.[0]) } = variant;
  const headers = {
    ...(token !== null && { authorization: `Bearer ${token}` }),
    ...(key !== undefined && { 'idempotency-key': key }),
    ...(type !== undefined && { 'content-type': type === '*/*' ? 'application/json' : type }),
  };
  const text = type === 'application/x-ndjson' ? String(body) : JSON.stringify(body);
  return { method: operation.method, headers, body: text ?? null };
}

/** Resolves when the headers of the answer have arrived. */
export function open(site: Site, operation: Operation, variant: Variant = {}): Promise<Response> {
  return fetch(addressOf(site, operation, variant), requestOf(operation, variant));
}

/** Sends a request without its body. The returned function sends that, and resolves with the status. */
export function sendHead(site: Site, operation: Operation, token: string): () => Promise<number | undefined> {
  const { method, headers, body } = requestOf(operation, { token });
  const length = { 'content-length': Buffer.byteLength(body) };
  const request = http.request(addressOf(site, operation), {
    method,
    headers: { ...headers, ...length },
    agent: false,
  });
  const answered = once(request, 'response') as Promise<[http.IncomingMessage]>;
  request.flushHeaders();
  return async () => {
    request.end(body);
    return (await answered)[0].resume().statusCode;
  };
}

export async function send(site: Site, operation: Operation, variant: Variant = {}): Promise<Answer> {
  return answerOf(await open(site, operation, variant));
}

async function answerOf(response: Response): Promise<Answer> {
  const { status, headers } = response;
  const text = await response.text();
  const isJson = /^application\/(problem\+)?json/.test(headers.get('content-type') ?? '');
  return { status, headers, text, json: isJson ? JSON.parse(text) : undefined };
}

/**
 * Sends a request that isn't under test, such as `PUT G/kv/a`, where G stands for the site's group. Fails unless it succeeds, or is refused
 * with one of the `tolerated` codes.
 */
export async function call(
  site: Site,
  request: string,
  body?: unknown,
  ...tolerated: readonly string[]
): Promise<Answer> {
  const [method = '', path = ''] = request.split(' ');
  const type = path.endsWith('/commands') ? 'application/x-ndjson' : 'application/json';
  const answer = await answerOf(
    await fetch(site.otherUrl + path.replace(/^G/, `/v1/groups/${site.group}`), {
      method,
      headers: { authorization: `Bearer ${OPS}`, 'content-type': type },
      body: JSON.stringify(body) ?? null,
    }),
  );
  assert.ok(answer.status < 300 || tolerated.includes(answer.json?.code), `${request}: ${answer.text}`);
  return answer;
}

const SYSTEM = '$groups,$master,$membership,$proposals,$settings,$tokens';

interface Value {
  readonly machine: string;
  readonly value: { readonly op?: string };
}

/** Returns whether the cluster commits this value without being asked, or as a later step of an earlier request. */
function isInternal(group: string, { machine, value }: Value): boolean {
  if (machine === '$settings') return Object.keys(value).length === 0;
  if (machine === '$membership') return group !== 'main';
  if (machine === '$master') return value.op === 'acquire' || value.op === 'renew';
  return machine === '$groups' && ['arrive', 'confirm', 'use'].includes(value.op ?? '');
}

/** Runs `work`, and returns its result with the commands that have taken effect in that time, in the site's group or in `main`. */
export async function effectsOf<Result>(site: Site, work: () => Promise<Result>): Promise<[Result, readonly string[]]> {
  const groups = [...new Set(['main', site.group])];
  const nextOf = async (group: string): Promise<number> => {
    const { headers } = await call(site, `GET /v1/groups/${group}/kv?limit=1`);
    return Number(headers.get('paxmesh-instance')) + 1;
  };
  const starts = await Promise.all(groups.map(nextOf));
  const result = await work();
  const effects: string[] = [];
  for (const [at, group] of groups.entries()) {
    await nextOf(group);
    for (const filter of ['', `&machines=${SYSTEM}`]) {
      const { json } = await call(site, `GET /v1/groups/${group}/instances?from=${starts[at]}&limit=1000${filter}`);
      const values: readonly Value[] = json.items.flatMap((item: { values: readonly Value[] }) => item.values);
      for (const each of values) if (!isInternal(group, each)) effects.push(`${group}: ${JSON.stringify(each)}`);
    }
  }
  return [result, effects];
}
