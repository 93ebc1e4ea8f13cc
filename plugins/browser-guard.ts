// Keeps other websites from using this node through a visitor's browser. Refuses requests from other origins and,
// without tokens, requests for a foreign host name that resolves to this machine (DNS rebinding). A node without tokens
// must not be behind a proxy, so requests are also refused if they look like that. Nothing here gives anybody a right.

import type { IncomingHttpHeaders } from 'node:http';
import { isIP } from 'node:net';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import { PaxmeshError } from '../src/engine/errors.js';
import type { AccessSettings } from '../src/http/access.js';
import { passedOn } from '../src/http/passed-on.js';

declare module 'fastify' {
  interface FastifyContextConfig {
    /** This route accepts any host name. */
    anyHost?: boolean;
  }
}

export function browserCheck(
  app: FastifyInstance,
  anyHost: boolean,
  { insecure = false, origins = [] }: Partial<AccessSettings>,
): (request: FastifyRequest) => PaxmeshError | null {
  const ownName = new URL(app.node.url).hostname;
  const isKnownName = (name: string): boolean =>
    name === 'localhost' ||
    name === ownName ||
    app.groups.some(({ members }) => members.list().members.some(({ url }) => new URL(url).hostname === name));

  return (request) => {
    // The node that the client has asked has checked it.
    if (passedOn.has(request.raw.socket)) return null;
    const { origin, host } = request.raw.headers;
    if (host === undefined && request.raw.httpVersion === '1.1' && !request.ws) {
      return new PaxmeshError('invalid-request', 'the Host header is missing');
    }
    if (!isFromOwnPage(request.raw.headers) && !origins.includes(`${origin}`) && !isPlainRead(request)) {
      const detail = `web pages from ${origin?.slice(0, 100)} are not allowed to do this; to allow them, set PAXMESH_ORIGINS, or the option origins`;
      return new PaxmeshError('forbidden', detail);
    }
    if (anyHost || request.routeOptions.config?.anyHost === true) return null;
    if (!insecure && FORWARDING_HEADERS.some((name) => request.raw.headers[name] !== undefined)) {
      const detail =
        'a node without tokens only answers clients on its own machine, but this request came through a proxy';
      return new PaxmeshError('forbidden', `${detail}; set PAXMESH_TOKENS, or the option tokens`);
    }
    if (host === undefined) return null;
    const name = nameOf(host);
    if (isIP(name) !== 0 || isKnownName(name)) return null;
    const detail = `a node without tokens does not answer to the host name ${name.slice(0, 100)}; use an IP address, localhost or the address of a member, or set PAXMESH_TOKENS, or the option tokens`;
    return new PaxmeshError('forbidden', detail);
  };
}

const FORWARDING_HEADERS = ['forwarded', 'via', 'x-forwarded-for', 'x-forwarded-host', 'x-real-ip'];

/** Returns the host without its port, and an IPv6 address without brackets. */
function nameOf(host: string): string {
  const [, address, name] = /^(?:\[([^\]]*)\]|([^:]*))(?::\d*)?$/.exec(host) ?? [];
  return (address ?? name ?? host).toLowerCase();
}

function isPlainRead(request: FastifyRequest): boolean {
  return (request.method === 'GET' || request.method === 'HEAD') && !request.ws;
}

/** Returns false if the request comes from a page of another origin. Browsers do not tell the origin of plain reads. */
function isFromOwnPage({ origin, host }: IncomingHttpHeaders): boolean {
  return origin === undefined || (URL.canParse(origin) && new URL(origin).host === host);
}
