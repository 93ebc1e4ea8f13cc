// Refuses a write with a condition that its route doesn't check, because the caller would believe that the condition was met.
// The same goes for metadata that the route wouldn't store.
import type { FastifyRequest } from 'fastify';
import { suggestion } from '../base/nearest-name.js';
import { PaxmeshError } from '../engine/errors.js';

const CONDITIONS = ['If-Match', 'If-None-Match', 'If-Revision', 'If-Lock', 'If-Master'].map((name) => {
  return { name, key: name.toLowerCase() };
});
/** RFC 9110 says to ignore the last three on a resource without a modification date or ranges. */
const KNOWN = new Set([...CONDITIONS.map(({ key }) => key), 'if-modified-since', 'if-unmodified-since', 'if-range']);

/** A route checks the conditions that the schema of its headers lists. */
export function checkConditions(request: FastifyRequest): PaxmeshError | null {
  if (request.method === 'GET' || request.method === 'HEAD' || request.is404) return null;
  for (const key in request.raw.headers) {
    if (!key.startsWith('if-') || KNOWN.has(key)) continue;
    return new PaxmeshError('invalid-request', `there is no condition ${key}${suggestion(key, KNOWN)}`);
  }
  for (const { name, key } of CONDITIONS) {
    if (request.raw.headers[key] === undefined) continue;
    const properties = headersOf(request);
    if (name in properties) continue;
    const checked = CONDITIONS.map((each) => each.name).filter((each) => each in properties);
    const advice = checked.length === 0 ? 'it takes no conditions' : `it takes ${checked.join(', ')}`;
    return new PaxmeshError('invalid-request', `this request can't have the condition ${name}; ${advice}`);
  }
  if (request.raw.headers['paxmesh-metadata'] === undefined) return null;
  if ('Paxmesh-Metadata' in headersOf(request)) return null;
  const advice = 'it is only for an append to a stream; in a transaction or a command, set metadata in the append';
  return new PaxmeshError('invalid-request', `this request can't have the header Paxmesh-Metadata, because ${advice}`);
}

function headersOf({ routeOptions }: FastifyRequest): object {
  return (routeOptions.schema?.headers as { readonly properties?: object } | undefined)?.properties ?? {};
}
