// A client can spell one path in many ways: `/mesh`, `/%6desh` and `http://host/mesh` all reach the same route. Code that looks at a
// path before the router does must see what the router will see. So it uses `pathOf`, and our routers only get `canonicalUrl`.
import type { IncomingMessage } from 'node:http';

const MAY_DIFFER = /^[^/]|%/;
const ORIGIN = /^(?:https?:\/\/[^/?#]*)?\/?/i;
const PATH = /^[^?#]*/;
const MALFORMED = /%(?![\da-f]{2})/i;
/** The characters that never need an escape (RFC 3986). The fixed parts of our paths have no others. */
const UNRESERVED = /[\w.~-]/;

/** Returns the address without an origin, and without needless escapes in its path. */
export function canonicalUrl(url: string): string {
  if (!MAY_DIFFER.test(url)) return url;
  return url.replace(ORIGIN, '/').replace(PATH, (path) => {
    // The router refuses such a path. Decoding a part of it could make a new escape: `%%36d` would become `%6d`.
    if (MALFORMED.test(path)) return path;
    return path.replace(/%(..)/g, (escaped, hex: string) => {
      const character = String.fromCharCode(Number.parseInt(hex, 16));
      return UNRESERVED.test(character) ? character : escaped;
    });
  });
}

export function pathOf({ url = '/' }: Pick<IncomingMessage, 'url'>): string {
  return canonicalUrl(url).split(/[?#]/, 1)[0] as string;
}
