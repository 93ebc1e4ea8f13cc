import { setTimeout as pause } from 'node:timers/promises';
import { newHistory } from '../../packages/client/src/errors.js';
import { framesIn } from '../../packages/client/src/event-stream.js';
import { Retries } from '../../packages/client/src/retries.js';
import { printError } from '../node/terminal.js';
import { type Client, inOptions } from './client.js';
import { CommandFailed } from './command.js';

const RETRY_MS = 500;

/**
 * Yields the data of Server-Sent Events until the process ends. After the first event, it reconnects by the rule in
 * packages/client/src/retries.ts. `pathOf` is called for each connection and returns where to continue.
 */
export async function* follow(client: Client, pathOf: () => string): AsyncGenerator<string, never> {
  let hasAnswered = false;
  const warn = (reason: string) => printError(`paxmesh: ${inOptions(reason)}; still trying`);
  const retries = new Retries({ hasAnswered: () => hasAnswered, firstMs: 0, warn });
  for (; ; await pause(RETRY_MS)) {
    try {
      for await (const { text } of framesIn(client.stream(pathOf()))) {
        hasAnswered = true;
        retries.served();
        yield text;
      }
    } catch (failure) {
      const error = failure instanceof CommandFailed ? failure.cause : failure;
      if (!hasAnswered || newHistory(error) !== null) throw failure;
      retries.failed(error);
      try {
        retries.check(error);
      } catch {
        throw failure;
      }
    }
  }
}
