import { setTimeout as pause } from 'node:timers/promises';
// Turns SIGTERM into an exit.
import './children.js';

const POLL_MS_MAX = 25;

const waits = new Set<Error>();
process.on('exit', () => {
  for (const { stack } of waits) process.stderr.write(`${stack}\n`);
});

/**
 * Waits until `holds` returns true. There's no time limit, because any limit is too short on some machine. If the test hangs,
 * scripts/test/run.ts ends the process, which then prints what it was waiting for.
 */
export async function until(what: string, holds: () => boolean | Promise<boolean>): Promise<void> {
  const wait = new Error(`still waiting until ${what}`);
  waits.add(wait);
  try {
    for (let polls = 1; !(await holds()); polls++) await pause(Math.min(polls, POLL_MS_MAX));
  } finally {
    waits.delete(wait);
  }
}
