// A request names its resource, such as a key or a stream, in its path or in its query.
import { type ParsedUrlQueryInput, stringify } from 'node:querystring';
import type { FastifyRequest } from 'fastify';

declare module 'fastify' {
  interface FastifyContextConfig {
    /** The path parameter that names a resource of the group, such as `key`. */
    nameParameter?: string;
  }
}

type Texts = Readonly<Record<string, string | undefined>>;

/** Returns the name of the request's resource. Routes without a name in their path have it in the query. */
export function nameIn({ params, query, routeOptions }: FastifyRequest): string | undefined {
  const { nameParameter } = routeOptions.config;
  if (nameParameter !== undefined) return (params as Texts)[nameParameter];
  const { key, name = key, id = name } = query as Texts;
  return id;
}

/**
 * Returns the address of a request below the prefix of the API. It is built from what the router has matched, because another node
 * might read the client's text differently. The name is in the query, where no client or proxy changes it.
 */
export function matchedAddress({ server, routeOptions, params, query }: FastifyRequest): string {
  const { group = '', ...name } = params as Texts;
  const route = String(routeOptions.url).slice(server.mount.length);
  const path = route.replace(/\/:(\w+)/g, (_, each) => (each === 'group' ? `/${encodeURIComponent(group)}` : ''));
  const search = [stringify(name), stringify(query as ParsedUrlQueryInput)].filter((each) => each !== '');
  return search.length === 0 ? path : `${path}?${search.join('&')}`;
}
