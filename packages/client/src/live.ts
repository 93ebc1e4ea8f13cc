// Shows a view of a server on a web page. Servers also send the function `liveAt` to pages as text, so it uses nothing
// outside of it. All functions in it are methods or have no name, because bundlers add calls that keep the names of others.

/** What a page uses of WebSocket and EventSource. */
interface Source {
  onmessage: (event: { readonly data: string }) => void;
  onerror: () => void;
  onclose: () => void;
  close(): void;
}

interface Page {
  readonly WebSocket: new (url: string, protocol: string) => Source;
  readonly EventSource: new (url: string) => Source;
  readonly location: { readonly href: string };
}

type Parts = Record<string | number, unknown>;

/** Sets the part at a place such as `['seats', 'A1']`, or deletes it. */
type Change =
  | readonly [place: readonly (string | number)[]]
  | readonly [place: readonly (string | number)[], part: unknown];

/**
 * Calls `show` with the view that a server shows at this address with `live(view)`, and again after each change. Parts
 * that have not changed stay the same objects. Returns a function that ends it.
 */
export function liveAt<View>(address: string, show: (view: View) => void): () => void {
  const { WebSocket, EventSource, location } = globalThis as unknown as Page;
  const url = new URL(address, location.href).href;
  let view: unknown;
  let source: Source;
  let timer: ReturnType<typeof setTimeout>;
  let pauseMs = 250;
  // A browser opens only six HTTP/1.1 connections to a server, for all tabs together, but many WebSockets. EventSource is
  // for proxies that pass none.
  let isSocket = false;
  let hasSockets = false;
  /** Says that the page is out of date. */
  let warning: ReturnType<typeof setTimeout> | undefined;
  const page = {
    connect(): void {
      isSocket = hasSockets || !isSocket;
      source = isSocket ? new WebSocket(url.replace(/^http/, 'ws'), 'paxmesh.live') : new EventSource(url);
      source.onmessage = ({ data }) => {
        let message: Parts;
        try {
          message = JSON.parse(data);
        } catch {
          // A proxy has answered.
          return page.again();
        }
        pauseMs = 250;
        hasSockets ||= isSocket;
        clearTimeout(warning);
        warning = undefined;
        if (!isSocket) view = message;
        else view = 'changes' in message ? page.withChanges(view, message['changes'] as Change[]) : message['view'];
        show(view as View);
      };
      source.onerror = page.again;
      source.onclose = page.again;
    },

    again(): void {
      page.close();
      warning ??= setTimeout(page.warn, 10_000);
      timer = setTimeout(page.connect, pauseMs);
      pauseMs = Math.min(pauseMs * 2, 10_000);
    },

    warn(): void {
      // biome-ignore lint/suspicious/noConsole: the page shows an old view, and its developer should know.
      console.warn(`the live view at ${url} is waiting for its server`);
    },

    stop(): void {
      clearTimeout(warning);
      page.close();
    },

    close(): void {
      clearTimeout(timer);
      source.onerror = () => undefined;
      source.onclose = () => undefined;
      source.close();
    },

    /** Returns a view in which only the changed objects are new. */
    withChanges(view: unknown, changes: readonly Change[]): unknown {
      const copies = new Set<unknown>();
      const next = page.copyOf(view, copies);
      for (const [place, ...parts] of changes) {
        let outer = next;
        for (const name of place.slice(0, -1)) {
          const inner = page.copyOf(outer[name], copies);
          outer[name] = inner;
          outer = inner;
        }
        const last = place.at(-1) as string | number;
        if (parts.length === 0) delete outer[last];
        else
          Object.defineProperty(outer, last, { value: parts[0], writable: true, enumerable: true, configurable: true });
      }
      return next;
    },

    copyOf(part: unknown, copies: Set<unknown>): Parts {
      if (copies.has(part)) return part as Parts;
      const copy = Array.isArray(part) ? part.slice() : { ...(part as Parts) };
      copies.add(copy);
      return copy as Parts;
    },
  };
  page.connect();
  return page.stop;
}
