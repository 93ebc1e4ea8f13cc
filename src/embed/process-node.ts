// Tracks the embedded nodes of this process, so that the exported `cluster` client (process-client.ts) can find its node. An app
// can call `cluster` before it has started a node, in which case the call waits here.
import type { InProcessClients } from './in-process.js';

interface ProcessNode {
  readonly clients: InProcessClients;
  /** Fires when the node shuts down. */
  readonly closing: AbortSignal;
}

const WARNING_MS = 3000;

const nodes = new Set<ProcessNode>();
const waiting = new Set<() => void>();
let warning: NodeJS.Timeout | undefined;

/** Registers a node until it shuts down, and wakes the calls that are waiting for one. */
export function joinProcess(node: ProcessNode): void {
  // An app can stop before its node has started.
  if (node.closing.aborted) return;
  clearTimeout(warning);
  warning = undefined;
  nodes.add(node);
  node.closing.addEventListener('abort', () => nodes.delete(node));
  for (const wake of waiting) wake();
  waiting.clear();
}

/** Resolves with the node's clients, as soon as there is a node. Rejects with a TypeError if the process has several. */
export async function clientsOfNode(): Promise<InProcessClients> {
  for (;;) {
    const [node, other] = nodes;
    if (other !== undefined) {
      throw new TypeError('this process has several nodes, so use the functions of one of them, such as node.kv');
    }
    if (node !== undefined) return node.clients;
    scheduleWarning();
    await new Promise<void>((resolve) => waiting.add(resolve));
  }
}

/** Logs a warning if no node starts soon, because an app that forgot `attach` would seem to hang. */
function scheduleWarning(): void {
  // biome-ignore lint/suspicious/noConsole: there is no other log without a node.
  const warn = () => console.warn('this app waits for a node; start one with attach(server)');
  warning ??= setTimeout(warn, WARNING_MS);
}
