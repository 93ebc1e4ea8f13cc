import { printable } from './printable.js';

const { process } = globalThis as {
  readonly process?: {
    readonly pid?: number;
    readonly env?: Record<string, string | undefined>;
    getBuiltinModule?(name: string): unknown;
  };
};

/** Returns undefined for an empty variable, and on platforms without environment variables. */
export function environment(name: string): string | undefined {
  return process?.env?.[name] || undefined;
}

/** Cloudflare Workers, which isolate the requests that they serve from each other. */
export const IN_WORKERD = 'WebSocketPair' in globalThis;

/** Web pages, where the developer sees errors in the console. */
export const IN_PAGE = 'document' in globalThis;

/** Returns undefined outside of Node.js. Other platforms imitate its modules, but their own `fetch` is faster. */
export function builtinModule<Module>(name: string): Module | undefined {
  const isOther = IN_WORKERD || 'Deno' in globalThis || 'Bun' in globalThis;
  return isOther ? undefined : (process?.getBuiltinModule?.(name) as Module | undefined);
}

/**
 * Timers and clocks, saved when the client is loaded. An app's tests may replace the global ones, but its calls must
 * still be sent, retried and timed out.
 */
export const clock = {
  now: performance.now.bind(performance),
  wallNow: Date.now,
  setTimeout: setTimeout.bind(globalThis),
  clearTimeout: clearTimeout.bind(globalThis),
  setInterval: setInterval.bind(globalThis),
  clearInterval: clearInterval.bind(globalThis),
};

/** Prints a warning about background work, which has no caller to return an error to. */
export function warn(line: string): void {
  // biome-ignore lint/suspicious/noConsole: the client has no logger.
  console.warn(printable(line));
}

/** Shows others who holds a lock: the machine and the process, if the platform knows them. */
export function processName(): string {
  // Deno would interrupt the program to ask for permission to read the host name.
  const machine = 'Deno' in globalThis ? 'client' : hostname();
  return process?.pid === undefined ? machine : `${machine}:${process.pid}`;
}

function hostname(): string {
  const os = process?.getBuiltinModule?.('node:os') as { hostname(): string } | undefined;
  return os?.hostname() ?? 'client';
}
