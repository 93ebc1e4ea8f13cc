// The nodes of a cluster. Requests go to the group's master if the client knows it, because another node would have to
// forward them, and to the next node if one cannot serve them. If no node from the options answers, the client tries
// the other members.
import { isAboutNode, isForeign, isOutage, isPaxmeshError, isTransient, newHistory, PaxmeshError } from './errors.js';
import { type Answer, exchange, type Fetch, jsonIn, type Line, stream } from './exchange.js';
import { MemberList } from './member-list.js';
import { encodeName } from './options.js';
import { writeJson } from './stringify-json.js';
import type { Members } from './types.js';

export interface Request {
  readonly method: 'GET' | 'PUT' | 'POST' | 'PATCH' | 'DELETE';
  /** Path below `/v1/groups/{group}`. Names are in the query, because proxies change paths. */
  readonly path: string;
  readonly query?: Readonly<Record<string, string | number | boolean | undefined>>;
  readonly headers?: Readonly<Record<string, string | undefined>>;
  readonly body?: string | Uint8Array | undefined;
  /** How long the node may wait before it answers. */
  readonly waitMs?: number | undefined;
  /** How long the stream can be silent. Only set for a stream that the node ends normally, so that its end causes no failover. */
  readonly silenceMs?: number;
  /** It must not wait for other requests of this client. */
  readonly isUrgent?: boolean;
  /** The path takes no `timeoutMs`. */
  readonly isUntimed?: boolean;
  /** The path already contains the query and the `gid`. */
  readonly isWhole?: boolean;
  readonly signal?: AbortSignal | undefined;
  /** Commands or reads, in place of a body. */
  readonly lines?: readonly Line[];
  /** It repeats a command whose earlier attempt got no answer. */
  readonly isRetry?: boolean;
  /** Called with the error of each attempt. */
  readonly failed?: ((error: unknown) => void) | undefined;
}

export interface TimeLimits {
  /** Time limit for the start of the response. */
  readonly timeoutMs: number;
  /** Time limit for the complete response. */
  readonly wholeMs: number;
}

export interface NodesOptions {
  readonly urls: readonly string[];
  readonly group: string;
  readonly token: string | undefined;
  readonly fetch: Fetch;
  /** Ask members that are not in `urls` if none of those answers. */
  readonly findsMembers: boolean;
}

/** Share of an attempt's time that the node can use, so that its error still arrives in time. */
const NODE_SHARE = 0.9;
const NODE_MS_MAX = 60_000;
/** A stream that is silent for this long counts as lost. The server sends something every 5 seconds. */
const SILENCE_MS = 15_000;
/** Short, because an open request delays the end of the process. */
const MEMBERS_ANSWER_MS = 2000;
const LINES = { 'content-type': 'application/x-ndjson' };

export class Nodes {
  readonly #options: NodesOptions;
  /** URL of the node that gets the next request. */
  #current: string;
  /** Null if the client must only use the nodes in its options. */
  readonly #members: MemberList | null;
  /** URLs of the nodes that have failed since the last answer. */
  readonly #failedUrls = new Set<string>();
  /** URL of the master, as far as this client knows. */
  #master: string | null = null;
  /** Highest instance in any response so far. It belongs to `gid`. */
  #instance = -1;
  #gid: string | null = null;
  /** A node has answered with an error. */
  #hasRefused = false;
  #lastOutage: unknown = null;

  constructor(options: NodesOptions) {
    this.#options = options;
    this.#current = options.urls[0] ?? '';
    this.#members = options.findsMembers
      ? new MemberList({ urls: options.urls, current: () => this.#current, read: (url) => this.#readMembers(url) })
      : null;
  }

  /** Number of nodes in the options. */
  get count(): number {
    return this.#options.urls.length;
  }

  /**
   * Identifies the history of the group. It changes if the group is restored, recovered, or removed and added again.
   * Null: not known yet.
   */
  get gid(): string | null {
    return this.#gid;
  }

  /** The highest instance that an answer has named, or -1. */
  get instance(): number {
    return this.#instance;
  }

  /** Whether a node has ever answered, which proves that the address is right. */
  get hasAnswered(): boolean {
    return this.#gid !== null || this.#hasRefused;
  }

  /** The last error after which a call had to wait and try again, such as no-quorum or that of a full store. Null if there was none. */
  get lastOutage(): unknown {
    return this.#lastOutage;
  }

  /** Whether there is a faster way to send lines than HTTP. */
  get hasLines(): boolean {
    return this.#options.fetch.lines !== undefined;
  }

  get current(): string {
    return this.#current;
  }

  get #others(): readonly string[] {
    return this.#members?.others ?? [];
  }

  /** Called when a feed says that the members have changed. */
  membersChanged(): void {
    this.#members?.markOutdated();
  }

  /** Switches from this node to the next one, unless another request has done so. */
  leave(url: string): void {
    if (url !== this.#current) return;
    const { urls } = this.#options;
    const index = urls.indexOf(url) + 1;
    const following = [...urls.slice(index), ...urls.slice(0, index), ...this.#others];
    this.#failedUrls.add(url);
    let next = following.find((each) => !this.#failedUrls.has(each));
    if (next === undefined) {
      this.#failedUrls.clear();
      [next = url] = following;
    }
    this.#current = next;
    this.#members?.markOutdated();
  }

  /** Sends a request once, to the current node. Once the response has started, it can take `wholeMs`. */
  async exchange(request: Request, timeoutMs: number, wholeMs: number): Promise<Answer> {
    const { method, path, query = {}, lines, signal, waitMs = 0, isUntimed = false, isRetry = false } = request;
    const { fetch, group } = this.#options;
    const nodeMs = Math.min(NODE_MS_MAX, Math.max(1, Math.floor((timeoutMs - waitMs) * NODE_SHARE)));
    const index = this.#current;
    const gid = this.#gid;
    const send = () => {
      const whole = { gid: gid ?? undefined, ...query, timeoutMs: isUntimed ? undefined : nodeMs };
      const url = this.#url(index, request, whole);
      const headers = this.#headers(lines === undefined ? request.headers : LINES);
      if (isRetry) headers['paxmesh-retry'] = '1';
      const body = lines?.map(textOf).join('') ?? request.body;
      return exchange(fetch, { url, method, headers, body, timeoutMs, wholeMs, signal });
    };
    const endWait = waitMs > 0 ? this.#members?.keepCurrent(signal) : undefined;
    try {
      let answer: Answer | null = null;
      if (lines !== undefined && fetch.lines !== undefined) {
        const read = query['read'] as 'local' | undefined;
        const minInstance = this.#minInstance(read);
        answer = await fetch.lines({
          group,
          path,
          lines,
          gid: gid ?? undefined,
          timeoutMs: nodeMs,
          read,
          minInstance,
          isRetry,
        });
      }
      answer ??= await send();
      this.#answered(index, answer.headers);
      this.#follow(answer.headers.get('paxmesh-master'));
      return answer;
    } catch (error) {
      this.#failed(index, gid, error);
      if (isOutage(error) || isAboutNode(error)) this.leave(index);
      throw error;
    } finally {
      endWait?.();
    }
  }

  /**
   * Like `exchange`, but returns the replies that `read` finds in the answer. Also leaves the node if one of them says
   * that it can't serve the call, or if the answer isn't from a node.
   */
  async ask<Reply>(
    request: Request,
    { timeoutMs, wholeMs }: TimeLimits,
    read: (answer: Answer) => readonly Reply[],
  ): Promise<readonly Reply[]> {
    const url = this.#current;
    try {
      const replies = read(await this.exchange(request, timeoutMs, wholeMs));
      const failed = replies.find((reply) => isOutage(reply) || isAboutNode(reply));
      if (isTransient(failed)) this.#lastOutage = failed;
      if (failed !== undefined) this.leave(url);
      return replies;
    } catch (error) {
      if (isForeign(error)) this.leave(url);
      throw error;
    }
  }

  #answered(url: string, headers: Answer['headers']): void {
    this.#failedUrls.clear();
    this.reached(headers.get('paxmesh-gid'), Number(headers.get('paxmesh-instance') ?? -1));
    this.#members?.responded(url);
  }

  /** Records the instance that an answer has named, so that later local reads include it. */
  reached(gid: string | null, instance: number): void {
    this.#gid ??= gid;
    if (gid === this.#gid) this.#instance = Math.max(this.#instance, instance);
  }

  /** Called when a request to `url` for the history `gid` has failed. */
  #failed(url: string, gid: string | null, error: unknown): void {
    if (isTransient(error)) this.#lastOutage = error;
    this.#checkCluster(url, error);
    this.#switchHistory(newHistory(error), gid);
    if (!isPaxmeshError(error) || error.status === null || isForeign(error)) return;
    this.#hasRefused = true;
    this.#members?.responded(url);
  }

  async #readMembers(node: string): Promise<Members> {
    const url = this.#url(node, { path: '/members' });
    const request = { url, method: 'GET', headers: this.#headers(), timeoutMs: MEMBERS_ANSWER_MS };
    return jsonIn(await exchange(this.#options.fetch, request));
  }

  /**
   * Throws unreachable if a node that is not in the options belongs to another cluster. It has taken over the address
   * of a former member, and has different data.
   */
  #checkCluster(url: string, error: unknown): void {
    if (newHistory(error) === null || this.#options.urls.includes(url)) return;
    this.leave(url);
    this.#members?.remove(url);
    throw new PaxmeshError('unreachable', `${url} belongs to another cluster now`);
  }

  /** Switches to the history `gid` after a request for `former` was refused, unless another request has already switched. */
  #switchHistory(gid: string | null, former: string | null): void {
    if (gid === null || gid === this.#gid || former !== this.#gid) return;
    this.#gid = gid;
    this.#instance = -1;
  }

  /**
   * Switches to a new master, but not back to one that has failed, because other nodes consider it the master until its
   * lease ends.
   */
  #follow(master: string | null): void {
    if (master === null || master === this.#master) return;
    this.#master = master;
    const { urls } = this.#options;
    if (urls.includes(master) || (this.#others.includes(master) && !urls.includes(this.#current)))
      this.#current = master;
  }

  /** Returns the chunks of an endless response, all from the same node. */
  async *stream(request: Request): AsyncGenerator<Uint8Array, void> {
    for (let attempts = 1; ; attempts++) {
      try {
        return yield* this.streamFromOne(request);
      } catch (error) {
        const isRenewed = newHistory(error) !== null && request.query?.['gid'] === undefined && !request.isWhole;
        if (!(isAboutNode(error) || isRenewed) || attempts > this.count) throw error;
        request.failed?.(error);
      }
    }
  }

  /** Like `stream`, but only asks the current node. */
  async *streamFromOne(request: Request): AsyncGenerator<Uint8Array, void> {
    const { method, headers, signal, waitMs = 0, silenceMs } = request;
    const index = this.#current;
    const gid = this.#gid;
    const url = this.#url(index, request);
    const accepting = this.#headers({ ...headers, accept: 'text/event-stream' });
    const opened = (answered: Answer['headers']): void => this.#answered(index, answered);
    const sent = { url, method, headers: accepting, timeoutMs: silenceMs ?? SILENCE_MS + waitMs, signal, opened };
    const endWait = this.#members?.keepCurrent(signal);
    let isCut = true;
    try {
      for await (const chunk of stream(this.#options.fetch, sent)) {
        isCut = false;
        yield chunk;
        isCut = true;
      }
      isCut &&= silenceMs === undefined;
    } catch (error) {
      this.#failed(index, gid, error);
      isCut &&= newHistory(error) === null && (silenceMs === undefined || isTransient(error) || isAboutNode(error));
      throw error;
    } finally {
      endWait?.();
      // If the reader has left the loop, the node has not failed.
      if (isCut) this.leave(index);
    }
  }

  #url(
    node: string,
    { path, query: given = {}, isWhole }: Pick<Request, 'path' | 'query' | 'isWhole'>,
    query = given,
  ): string {
    if (isWhole) return `${node}${path}`;
    const { group } = this.#options;
    // fetch would resolve these as relative paths and request something else.
    if (/^\.{0,2}$/.test(group)) throw new PaxmeshError('invalid-request', `there is no group "${group}"`);
    const own = { gid: query['gid'] ?? this.#gid ?? undefined, minInstance: this.#minInstance(query['read']) };
    let text = '';
    for (const [name, value] of Object.entries(Object.assign({}, query, own))) {
      if (value !== undefined) text += `${text === '' ? '?' : '&'}${name}=${encodeName(value)}`;
    }
    return `${node}/v1/groups/${encodeName(group)}${path}${text}`;
  }

  /** Makes local reads wait until the node has everything that this client has written or seen. */
  #minInstance(read: unknown): number | undefined {
    return read === 'local' && this.#instance >= 0 ? this.#instance : undefined;
  }

  #headers(given: Request['headers'] = {}): Record<string, string> {
    const headers: Record<string, string> = {};
    for (const [name, value] of Object.entries(given)) if (value !== undefined) headers[name] = value;
    const { token } = this.#options;
    if (token) headers['authorization'] = `Bearer ${token}`;
    return headers;
  }
}

function textOf(line: Line): string {
  if ('key' in line) return `${JSON.stringify(line)}\n`;
  if (!('json' in line)) return `${writeJson(line)}\n`;
  const others = JSON.stringify({ ...line, json: undefined }).slice(1, -1);
  return `{${others}${others === '' ? '' : ','}"value":${line.json}}\n`;
}
