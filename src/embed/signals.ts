// Closes all servers with a node when the process gets a signal to end. Does nothing if the app handles the signal itself.
import { messageOf } from '../base/message-of.js';
import { printError } from '../node/terminal.js';

const SIGNALS: readonly NodeJS.Signals[] = ['SIGINT', 'SIGTERM'];

const REPEATED_MS = 1000;
const ignore = (): void => undefined;

type Close = () => Promise<void>;

const open = new Set<Close>();
let hasSignal = false;

/** Whether this process was told to end. */
export const mustEnd = (): boolean => hasSignal;

/** Notices a signal that the app handles itself. Must be cancelled with `ignoreSignals`. */
export function noticeSignals(): void {
  for (const signal of SIGNALS) {
    // Without a handler of the app, the signal must still end the process.
    const isHandled = open.size === 0 && process.listenerCount(signal) > 0;
    if (isHandled && !process.listeners(signal).includes(notice)) process.prependListener(signal, notice);
  }
}

export function ignoreSignals(): void {
  for (const signal of SIGNALS) process.off(signal, notice);
}

function notice(): void {
  hasSignal = true;
  ignoreSignals();
}

/** Returns a function that cancels this. */
export function closeAtSignal(close: Close): () => void {
  ignoreSignals();
  // Prepend the listener, so that `end` can still count the app's `once` listeners, which are removed when they run.
  if (open.size === 0) for (const signal of SIGNALS) process.prependListener(signal, end);
  open.add(close);
  return () => {
    open.delete(close);
    if (open.size === 0) stopListening();
  };
}

async function end(signal: NodeJS.Signals): Promise<void> {
  hasSignal = true;
  const isOurs = process.listenerCount(signal) === 1;
  // Some libraries end the process only if there are no other listeners.
  stopListening();
  if (!isOurs) return;
  // Ignore signals for a moment, because under npm, one Ctrl-C arrives twice: from the terminal, and forwarded by npm. After
  // that, a second signal ends the process immediately.
  for (const each of SIGNALS) process.on(each, ignore);
  setTimeout(() => {
    for (const each of SIGNALS) process.off(each, ignore);
  }, REPEATED_MS);
  for (const result of await Promise.allSettled(Array.from(open, (close) => close()))) {
    if (result.status === 'fulfilled') continue;
    printError(`paxmesh: ${messageOf(result.reason)}`);
    process.exitCode = 1;
  }
  process.exit();
}

function stopListening(): void {
  for (const signal of SIGNALS) process.off(signal, end);
}
