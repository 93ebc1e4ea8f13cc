// Keeps the sessions of express-session in the cluster.
import session, { type SessionData } from 'express-session';
import { type NodeOption, partsOf, TTL_MS_MAX } from './node.js';

export interface SessionStoreOptions extends NodeOption {
  /** Begins the keys. Default: `session/`. */
  readonly prefix?: string;
  /** How long a session lasts after its last request if its cookie has no `maxAge`. Default: a day. */
  readonly ttlMs?: number;
}

type Done = (error?: unknown) => void;

const DAY_MS = 86_400_000;
/** Sessions live this much longer than their cookies, so that not every request needs a commit to renew one. */
const EXTRA_MS_MAX = 60_000;
/** How long a request waits for a majority before it uses this server's copy, and how long if the last request found none. */
const QUORUM_MS = 1000;
const QUORUM_MS_MIN = 100;

/** `session({ store: new SessionStore(), … })` */
export class SessionStore extends session.Store {
  readonly #kv: ReturnType<typeof partsOf>['cluster']['kv'];
  readonly #prefix: string;
  readonly #ttlMs: number;
  /** Undefined until this server has reached a majority, because its copy can be old before that. */
  #quorumMs: number | undefined;

  constructor({ prefix = 'session/', ttlMs = DAY_MS, node }: SessionStoreOptions = {}) {
    super();
    this.#kv = partsOf({ node }).cluster.kv;
    this.#prefix = prefix;
    this.#ttlMs = ttlMs;
  }

  override get(id: string, done: (error: unknown, data?: SessionData | null) => void): void {
    this.#find(this.#prefix + id).then((data) => done(null, data ?? null), done);
  }

  /** Without a majority, visitors stay logged in with the sessions of this server. */
  async #find(key: string): Promise<SessionData | undefined> {
    const timeoutMs = this.#quorumMs;
    try {
      const data = await this.#kv.get<SessionData>(key, { timeoutMs });
      this.#quorumMs = QUORUM_MS;
      return data;
    } catch (error) {
      if (timeoutMs === undefined) throw error;
      if (!hasCode(error, 'no-quorum')) return this.#kv.get(key);
      this.#quorumMs = QUORUM_MS_MIN;
      return this.#kv.get(key, { read: 'local' });
    }
  }

  override set(id: string, data: SessionData, done: Done = ignore): void {
    const ttlMs = this.#ttlOf(data);
    if (ttlMs <= 0) this.destroy(id, done);
    else this.#kv.put(this.#prefix + id, JSON.parse(JSON.stringify(data)), withExtra(ttlMs)).then(() => done(), done);
  }

  /** Only renews the session, because another request may have changed it. */
  override touch(id: string, data: SessionData, done: Done = ignore): void {
    this.#renew(this.#prefix + id, data).then(() => done(), done);
  }

  override destroy(id: string, done: Done = ignore): void {
    this.#kv.delete(this.#prefix + id).then(() => done(), done);
  }

  override all(done: (error: unknown, sessions?: Record<string, SessionData>) => void): void {
    this.#all().then((sessions) => done(null, sessions), done);
  }

  override length(done: (error: unknown, length?: number) => void): void {
    this.#all().then((sessions) => done(null, Object.keys(sessions).length), done);
  }

  override clear(done: Done = ignore): void {
    const destroyAll = async (): Promise<void> => {
      await Promise.all(Object.keys(await this.#all()).map((id) => this.#kv.delete(this.#prefix + id)));
    };
    destroyAll().then(() => done(), done);
  }

  async #all(): Promise<Record<string, SessionData>> {
    const sessions: [string, SessionData][] = [];
    for await (const { key, value } of this.#kv.list<SessionData>(this.#prefix)) {
      sessions.push([key.slice(this.#prefix.length), value]);
    }
    return Object.fromEntries(sessions);
  }

  async #renew(key: string, { cookie }: SessionData): Promise<void> {
    const ttlMs = this.#ttlOf({ cookie });
    const entry = await this.#kv.entry<SessionData>(key, { read: 'local' });
    if (entry === null || (entry.expiresInMs ?? 0) >= ttlMs) return;
    const renewed = JSON.parse(JSON.stringify({ ...entry.value, cookie }));
    const options = { ...withExtra(ttlMs), ifMatch: entry.etag, timeoutMs: QUORUM_MS };
    await this.#kv.put(key, renewed, options).catch((error) => {
      // Another request has renewed it, or the next one does.
      if (!hasCode(error, 'precondition-failed', 'no-quorum')) throw error;
    });
  }

  #ttlOf({ cookie }: SessionData): number {
    const ttlMs = cookie?.expires ? Math.ceil(new Date(cookie.expires).getTime() - Date.now()) : this.#ttlMs;
    return Math.min(ttlMs, TTL_MS_MAX - EXTRA_MS_MAX);
  }
}

function withExtra(ttlMs: number): { readonly ttlMs: number } {
  return { ttlMs: ttlMs + Math.min(EXTRA_MS_MAX, Math.ceil(ttlMs / 10)) };
}

function hasCode(error: unknown, ...codes: readonly string[]): boolean {
  return codes.includes(String((error as { readonly code?: string }).code));
}

function ignore(): void {}
