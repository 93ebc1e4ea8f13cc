// The address of a node is an http or https origin: no path and no password.

/** Returns the origin in its canonical form, or null if the text isn't such an origin. */
export function httpOrigin(text: string): string | null {
  const url = URL.canParse(text) ? new URL(text) : null;
  if (url === null || (url.protocol !== 'http:' && url.protocol !== 'https:') || !/^[^*]+$/.test(url.hostname))
    return null;
  const isPlain =
    url.username === '' && url.password === '' && url.pathname === '/' && url.search === '' && url.hash === '';
  return isPlain ? url.origin : null;
}
