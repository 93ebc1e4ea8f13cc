// The only node of this process, for functions that an app imports. They can be called before there is one.
import type { Embedded, Host, NodeDecorations } from './features.js';

const WARNING_MS = 3000;

const hosts = new Set<Host>();
/** The last one that has closed. Its state can be read until the process ends. */
let closed: Host | null = null;
const waiting = new Set<() => void>();

let warning: NodeJS.Timeout | undefined;

/** Called when the app gets a node. Returns what features add to it. */
export function joinProcess(host: Host, features: readonly Embedded[]): NodeDecorations {
  const decorations = Object.assign({}, ...features.map((feature) => feature.decorateNode?.()));
  // An app can stop before its node has started.
  if (host.closing.aborted) {
    closed = host;
    return decorations;
  }
  clearTimeout(warning);
  warning = undefined;
  hosts.add(host);
  host.closing.addEventListener('abort', () => {
    hosts.delete(host);
    closed = host;
  });
  for (const wake of waiting) wake();
  waiting.clear();
  return decorations;
}

/** Returns null if there is no node. */
export function onlyHost(): Host | null {
  if (hosts.size > 1) {
    throw new TypeError('this process has several nodes, so use the functions of one of them, such as node.kv');
  }
  const [host = null] = hosts;
  return host;
}

/** Also returns a node that has closed. */
export function lastHost(): Host | null {
  return onlyHost() ?? closed;
}

/** Resolves when the next node has come. */
export async function nextHost(): Promise<Host> {
  expectNode();
  for (;;) {
    await new Promise<void>((resolve) => waiting.add(resolve));
    const host = onlyHost();
    if (host !== null) return host;
  }
}

/** Without the warning, the app would seem to hang. */
function expectNode(): void {
  // biome-ignore lint/suspicious/noConsole: there is no other log without a node.
  const warn = () => console.warn('this app waits for a node; start one with attach(server)');
  warning ??= setTimeout(warn, WARNING_MS);
}
