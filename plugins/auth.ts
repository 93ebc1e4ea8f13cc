// Checks bearer tokens, if the node has any. A route sets the role it needs in `config.role`. The default is `read` for
// GET and `admin` for everything else, so that a route without this setting is safe.
import { createHash, timingSafeEqual } from 'node:crypto';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import type { NodeApi } from '../src/engine/api.js';
import { PaxmeshError } from '../src/engine/errors.js';
import { KEY_COOKIE, KEY_TOKEN, LOCAL_TOKEN, type Token, type TokenRole } from '../src/http/access.js';
import { passedOn } from '../src/http/passed-on.js';
import { ANONYMOUS, SEES_ALL, type Viewer } from '../src/http/viewer.js';

declare module 'fastify' {
  interface FastifyInstance {
    /** The tokens of PAXMESH_TOKENS. */
    configuredTokens: readonly Token[];
  }
  interface FastifyContextConfig {
    /** `open`: no token needed. */
    role?: TokenRole | 'open';
    /** Tokens for a single group can use this route, and only see their group. */
    showsOwnGroup?: boolean;
    /** The route decides which servers host a group, so a token for that group is not enough. */
    needsAllGroups?: boolean;
    /** Only tokens from PAXMESH_TOKENS can use this route, so that clients can't lock out the operators. */
    needsConfiguredToken?: boolean;
    /** The handler looks at `refusal`. */
    closesRefused?: boolean;
  }
  interface FastifyRequest {
    /** Name of the caller's token. Undefined if the node has no tokens, and for the one that it has created instead. */
    tokenName: string | undefined;
    /** The caller's role. `admin` if the node has no tokens. */
    role: TokenRole;
    /** The only group that the caller can see and change. Null: all. */
    ownGroup: string | null;
    /** Why a WebSocket must be closed right after it was opened. Browsers only show a refusal as a close code. */
    refusal: PaxmeshError | null;
  }
}

const NO_TOKENS = 'this app has no tokens yet; set its option tokens, or insecure: true if it checks requests itself';
const SEND_TOKEN = 'send a token of this cluster as Authorization: Bearer …';
const ONLY_LOCAL = `this node has no PAXMESH_TOKENS, so only its own user has access, who can run paxmesh tokens add NAME; ${SEND_TOKEN}`;
const KEY_IN_COOKIES = new RegExp(`(?:^|; )${KEY_COOKIE}=([\\w-]+)`);
const RANK: Readonly<Record<TokenRole, number>> = { read: 1, write: 2, admin: 3 };

/** Has the tokens that were created through the API, which are replicated. */
interface TokenSource {
  readonly tokens: Pick<NodeApi['tokens'], 'find' | 'mustBeCurrent'>;
}

/** The parts of a request that can have a token. */
type Credentials = Pick<FastifyRequest, 'headers'> & { readonly ws?: boolean };

/** A token from the settings, or one that was created through the API. */
interface Holder {
  readonly name: string;
  readonly role: TokenRole;
  readonly group: string | null;
  readonly isConfigured: boolean;
}

export function tokenCheck(
  app: FastifyInstance,
  tokens: readonly Token[],
): (request: FastifyRequest) => PaxmeshError | null {
  app.decorate('configuredTokens', tokens);
  app.decorateRequest('tokenName');
  app.decorateRequest('role', tokens.length === 0 ? 'admin' : 'read');
  app.decorateRequest('ownGroup', null);
  app.decorateRequest('refusal', null);
  return (request) => {
    const caller = passedOn.get(request.raw.socket)?.caller;
    if (caller) [request.tokenName, request.role] = [caller.name, caller.role];
    if (!caller && tokens.length === 0) return null;
    const needed = roleOf(request);
    if (needed === 'open') return null;
    // The other node may run a version in which this route needs another role.
    if (caller) return roleRefusal(caller.role, needed);
    try {
      const held = authorized(tokens, app.node, request, needed);
      const { group } = request.params as { readonly group?: string };
      const {
        showsOwnGroup = false,
        needsAllGroups = false,
        needsConfiguredToken = false,
      } = request.routeOptions.config;
      if (needsAllGroups || (held.group !== group && !showsOwnGroup && !request.is404)) mustReachAll(held);
      if (needsConfiguredToken && !held.isConfigured) {
        throw new PaxmeshError('forbidden', 'this needs an admin token from PAXMESH_TOKENS');
      }
      // Idempotency keys belong to the name, and a retry might go to a member that needs no token.
      request.tokenName = held.name === LOCAL_TOKEN ? undefined : held.name;
      request.role = held.role;
      request.ownGroup = held.group;
      return null;
    } catch (error) {
      if (!request.ws || request.routeOptions.config.closesRefused !== true) return error as PaxmeshError;
      request.refusal = error as PaxmeshError;
      return null;
    }
  };
}

/**
 * Returns the caller's token. Throws `unauthenticated` or `forbidden`. If the request needs more than the role `read`, it also
 * throws while this node can't tell whether a token that was created through the API has been revoked; see Tokens.mustBeCurrent.
 */
export function authorized(
  tokens: readonly Token[],
  node: TokenSource,
  request: FastifyRequest,
  needed: TokenRole,
): Holder {
  const held = holder(tokens, node, authorizationOf(request));
  if (held === null) {
    const has = (wanted: string): boolean => tokens.some(({ name }) => name === wanted);
    throw new PaxmeshError('unauthenticated', has(KEY_TOKEN) ? NO_TOKENS : has(LOCAL_TOKEN) ? ONLY_LOCAL : SEND_TOKEN);
  }
  const refusal = roleRefusal(held.role, needed);
  if (refusal !== null) throw refusal;
  // No other node looks at the token of a write. Reads are still allowed, so that monitoring can show what's wrong with this node.
  if (!held.isConfigured && needed !== 'read') node.tokens.mustBeCurrent();
  return held;
}

function roleRefusal(role: TokenRole, needed: TokenRole): PaxmeshError | null {
  if (RANK[role] >= RANK[needed]) return null;
  return new PaxmeshError('forbidden', `this needs the role ${needed}, but the token has the role ${role}`);
}

/** For a route that needs no token: returns what the caller can see. A token that isn't known here counts as none. */
export function viewerOf(tokens: readonly Token[], node: TokenSource | undefined, request: Credentials): Viewer {
  if (tokens.length === 0) return SEES_ALL;
  const held = holder(tokens, node, authorizationOf(request));
  return held === null ? ANONYMOUS : { group: held.group, seesNames: true };
}

/** Throws forbidden if the token is limited to one group. */
export function mustReachAll({ group }: Holder): void {
  if (group !== null) throw new PaxmeshError('forbidden', `this token only gives access to the group ${group}`);
}

function roleOf(request: FastifyRequest): TokenRole | 'open' {
  if (request.is404) return 'read';
  return request.routeOptions.config.role ?? (request.method === 'GET' || request.method === 'HEAD' ? 'read' : 'admin');
}

/**
 * Returns the caller's token as a header. A browser cannot set headers on a WebSocket, so it sends its token as a subprotocol next
 * to `paxmesh`. The dashboard of an app without tokens sends the name of a cookie in place of the secret that is in there.
 */
export function authorizationOf({ ws, headers }: Credentials): string | undefined {
  const [, token] = /(?:^|, *)paxmesh\.bearer\.([\w-]+)/.exec((ws && headers['sec-websocket-protocol']) || '') ?? [];
  const { authorization = token && `Bearer ${Buffer.from(token, 'base64url')}` } = headers;
  const [, secret] = KEY_IN_COOKIES.exec(headers.cookie ?? '') ?? [];
  return secret === undefined ? authorization : authorization?.replace(`${KEY_COOKIE}=`, secret);
}

/** Compares the token with all tokens from the settings in constant time. */
function holder(tokens: readonly Token[], node: TokenSource | undefined, header: string | undefined): Holder | null {
  const [, presented] = /^bearer +([\x21-\x7e]+)$/i.exec(header ?? '') ?? [];
  if (presented === undefined) return null;
  const digest = createHash('sha256').update(presented).digest();
  let found: Token | null = null;
  for (const token of tokens) {
    if (timingSafeEqual(token.digest, digest)) found = token;
  }
  if (found !== null) return { name: found.name, role: found.role, group: null, isConfigured: true };
  const stored = node?.tokens.find(digest.toString('hex'));
  return stored === undefined ? null : { ...stored, isConfigured: false };
}
