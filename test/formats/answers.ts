// Records what the build that wrote a sample answers over HTTP, and compares another build with that. The requests are stored
// with their answers, so the tests of a sample don't change when later samples ask for more.
import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { SAMPLES } from './builds.js';

export const ADMIN_TOKEN = 'the-token-of-all-samples';
export const DAY_MS = 86_400_000;

export interface Request {
  /** The method and the path, such as `GET /v1/tokens`. */
  readonly line: string;
  readonly headers?: Readonly<Record<string, string>>;
  /** Sent as JSON, unless there's a content type. With that of bytes, this is base64. */
  readonly body?: unknown;
}

export interface Exchange extends Request {
  readonly status: number;
  readonly answer: unknown;
}

export interface Answers {
  /** When the sample was written, in milliseconds since 1970. */
  readonly writtenAtMs: number;
  /** The last instance of each group that the sample is known to have. */
  readonly ends: Readonly<Record<string, number>>;
  /** Requests that change nothing. */
  readonly reads: readonly Exchange[];
  /** Requests that follow the reads: writes, and reads of their effects. */
  readonly writes: readonly Exchange[];
}

export interface Comparison {
  /** Set after a restore or a conversion, when fences jump, and the log's internal entries and rows may differ. */
  readonly isNewHistory?: boolean;
  /** Set for answers of the unnumbered format, whose API lacks some fields, and has other names for two. */
  readonly isUnnumbered?: boolean;
  /** Skips the requests that match, as `METHOD PATH HEADERS`. */
  readonly except?: RegExp;
}

/** Fields that depend on the node, its history or the time. */
const VARYING = ['gid', 'checksum', 'cursor', 'lagMs', 'lastChosen', 'overdueMs'];
/** Fields of a machine's activity that only protocol 1 has, and that it lacks. */
const BY_PROTOCOL = ['pendingEvents', 'migration'];
const WORDING = ['title', 'detail', 'reason'];
/** The fields of a group's status that belong to its state. */
const GROUP_FIELDS = ['group', 'halted', 'machineVersions', 'machineActivity', 'movedBytes'];
/** Fields that belong to the app, and are compared as they are. */
const OPAQUE = ['value', 'metadata'];
const SINCE_UNNUMBERED = [
  'partitions',
  'partition',
  'failures',
  'attempts',
  'abandoned',
  'cancel',
  'machineActivity',
  'movedBytes',
];
const RENAMED: Readonly<Record<string, string>> = { facts: 'details', places: 'slots' };
const ATTEMPTS_MAX = 20;
const BUILT_IN = /^(?:\$.*|kv|lock|consumer|job)$/;

/** A request for `limit` instances gets all of them, even if the node needs several pages. */
export async function send(url: string, request: Request): Promise<Exchange> {
  const exchange = await sendOnce(url, request);
  const [, start, from, limit] = /^(.*\/instances\?.*)from=(\d+)&limit=(\d+)$/.exec(request.line) ?? [];
  const page = exchange.answer as { items?: unknown[]; next: number };
  const left = Number(from) + Number(limit) - page.next;
  if (start === undefined || !page.items?.length || left <= 0) return exchange;
  const rest = await send(url, { ...request, line: `${start}from=${page.next}&limit=${left}` });
  const items = [...page.items, ...(Object(rest.answer).items ?? [])];
  return { ...request, status: rest.status, answer: { ...Object(rest.answer), items } };
}

async function sendOnce(url: string, request: Request): Promise<Exchange> {
  const [method = '', path = ''] = request.line.split(' ');
  const type = request.headers?.['content-type'];
  let body: string | Buffer | null = request.body === undefined ? null : JSON.stringify(request.body);
  if (type !== undefined) body = Buffer.from(String(request.body), type.startsWith('text/') ? 'utf8' : 'base64');
  const json = body === null ? {} : { 'content-type': 'application/json' };
  const headers = { authorization: `Bearer ${ADMIN_TOKEN}`, ...json, ...request.headers };
  const response = await fetch(url + path, { method, headers, body });
  const text = await response.text();
  const isJson = response.headers.get('content-type')?.includes('json') === true;
  return { ...request, status: response.status, answer: isJson ? JSON.parse(text) : text };
}

export async function sendAll(url: string, requests: readonly Request[]): Promise<Exchange[]> {
  const exchanges: Exchange[] = [];
  for (const request of requests) exchanges.push(await send(url, request));
  return exchanges;
}

/** Returns the answers of a part of a sample, such as `protocol-1/files`. */
export async function answersOf(part: string, name = 'answers'): Promise<Answers> {
  return JSON.parse(gunzipSync(await readFile(join(SAMPLES, part, `${name}.json.gz`))).toString());
}

/** Asserts that the node at `url` has everything that was recorded. Changes nothing, so each node of a cluster can be asked. */
export function assertReads(url: string, answers: Answers, comparison: Comparison = {}): Promise<void> {
  return assertExchanges(url, answers.reads, answers, comparison);
}

/** Asserts that the node at `url` continues as the writer did. This writes, so call it once, after `assertReads`. */
export function assertWrites(url: string, answers: Answers, comparison: Comparison = {}): Promise<void> {
  return assertExchanges(url, answers.writes, answers, comparison);
}

async function assertExchanges(
  url: string,
  exchanges: readonly Exchange[],
  { ends }: Answers,
  comparison: Comparison,
): Promise<void> {
  for (const recorded of exchanges) {
    const name = `${recorded.line} ${JSON.stringify(recorded.headers ?? {})}`;
    if (comparison.except?.test(name) || (comparison.isNewHistory && isLogOfRows(recorded))) continue;
    const found = await sendAgain(url, recorded);
    const end = ends[/groups\/([^/]+)/.exec(recorded.line)?.[1] ?? 'main'] ?? -1;
    const ignored = JSON.stringify(recorded.answer).includes('"pendingEvents"') ? BY_PROTOCOL : [];
    const [actual, expected] = [found, recorded].map((each) => comparable(each, end, comparison, ignored));
    if (comparison.isNewHistory && recorded.line.startsWith('PUT') && fenceOf(found) > fenceOf(recorded))
      Object.assign(actual?.answer ?? {}, { fence: fenceOf(recorded) });
    assert.deepEqual({ [name]: actual }, { [name]: expected });
  }
}

/** A node ends a page early if reading it takes long, as it can on a busy machine, so a shorter one is requested again. */
async function sendAgain(url: string, recorded: Exchange): Promise<Exchange> {
  const lengthOf = ({ answer }: Exchange): number => (Object(answer).items ?? Object(answer).values)?.length ?? 0;
  for (let attempt = 1; ; attempt++) {
    const found = await send(url, recorded);
    if (!recorded.line.startsWith('GET') || lengthOf(found) >= lengthOf(recorded) || attempt === ATTEMPTS_MAX)
      return found;
  }
}

/** A backup leaves out a log that has nothing but internal entries and changes of rows. */
function isLogOfRows({ line, answer }: Exchange): boolean {
  const { items = [] } = answer as { items?: readonly { values: readonly { machine: string }[] }[] };
  return (
    line.includes('/instances') && items.every(({ values }) => values.every(({ machine }) => BUILT_IN.test(machine)))
  );
}

function fenceOf({ status, answer }: Exchange): number {
  return status < 300 ? Number(Object(answer).fence) : Number.NaN;
}

/** Returns the answer without what may differ between two nodes that have opened the same sample. */
function comparable(
  { line, status, answer }: Exchange,
  end: number,
  { isNewHistory, isUnnumbered }: Comparison,
  ignored: readonly string[],
) {
  if (line.includes('/machines/')) return { status, answer };
  const isGroup = /^GET \/v1\/groups(?:\/[^/]+)?$/.test(line);
  const hasRevisions = line.includes('/streams/');

  const clean = (value: unknown): unknown => {
    if (Array.isArray(value)) return value.map(clean);
    if (typeof value !== 'object' || value === null) return value;
    const entries = Object.entries(value).map(([key, each]) => [(isUnnumbered && RENAMED[key]) || key, each]);
    const fields = Object.fromEntries(entries);
    for (const key of [...VARYING, ...ignored, ...(isUnnumbered ? SINCE_UNNUMBERED : [])]) delete fields[key];
    if (isGroup && 'group' in fields) for (const key in fields) if (!GROUP_FIELDS.includes(key)) delete fields[key];
    // The timers of this machine keep failing.
    if (fields.flaky?.timers !== undefined) fields.flaky = { timers: fields.flaky.timers };
    // The wording of an error can change, unless it comes from the app.
    if ('code' in fields && fields.code !== 'command-rejected') for (const key of WORDING) delete fields[key];
    if (isNewHistory && Array.isArray(fields.values))
      fields.values = fields.values.filter(({ machine }: { machine: string }) => !BUILT_IN.test(machine));
    // Whatever was committed after the sample was opened has another position and time in each run.
    if (fields.instanceId > end) Object.assign(fields, { instanceId: 'later', index: 'later', time: 'later' });
    if (Number.parseInt(fields.etag?.replace('"', ''), 10) > end) fields.etag = 'later';
    if (!hasRevisions && fields.next > end) fields.next = 'later';
    if (typeof fields.expiresInMs === 'number') fields.expiresInMs = `${Math.round(fields.expiresInMs / DAY_MS)} days`;
    for (const key in fields) if (!OPAQUE.includes(key)) fields[key] = clean(fields[key]);
    return fields;
  };
  return { status, answer: clean(answer) };
}
