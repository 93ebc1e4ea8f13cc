// The only node of this process, for `cluster`, which an app can use before there is one.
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

/** Called when the app gets a node. */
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

/** Resolves with the clients of the node, as soon as there is one. */
export async function clientsOfNode(): Promise<InProcessClients> {
  for (;;) {
    const [node, other] = nodes;
    if (other !== undefined) {
      throw new TypeError('this process has several nodes, so use the functions of one of them, such as node.kv');
    }
    if (node !== undefined) return node.clients;
    expectNode();
    await new Promise<void>((resolve) => waiting.add(resolve));
  }
}

/** Without the warning, the app would seem to hang. */
function expectNode(): void {
  // biome-ignore lint/suspicious/noConsole: there is no other log without a node.
  const warn = () => console.warn('this app waits for a node; start one with attach(server)');
  warning ??= setTimeout(warn, WARNING_MS);
}
