// Reads a stream of Server-Sent Events. After a lost connection it continues on any node that answers.
import { either } from './abort.js';
import { forApp, isPaxmeshError, newHistory, reasonFor } from './errors.js';
import { foreignAnswer, parse } from './exchange.js';
import type { Request } from './nodes.js';
import { withExactNumbers } from './parse-json.js';
import { warn } from './platform.js';
import type { Requests } from './requests.js';
import { isRefusal, retriesOf } from './retries.js';
import { pause } from './time.js';

const PAUSE_MS = 250;
/** After this many failures in a row, the pauses are longer. */
const QUICK_FAILURES = 20;
const LONG_PAUSE_MS = 1000;
/** A single lost connection, for example because a node restarts, does not count as a failure. */
const FAILURES_MIN = 2;
/** How long a stream waits for a cluster that has never answered. */
const FIRST_MS = 15_000;

/** How a mirror reports errors. It runs in the background, so there is no caller to throw them to. */
export interface Mirroring {
  /** Default: prints a warning. */
  readonly onError: ((error: unknown) => void) | undefined;
  /** Whether errors before the first frame are reported, too. Otherwise they are thrown. */
  readonly fromStart: boolean;
}

/** Reports why no frames arrive: once all nodes have failed, and once per kind of error until the next frame. */
class Reports {
  readonly #requests: Requests;
  readonly #report: (error: unknown) => void;
  #count = 0;
  readonly #reported = new Set<string>();

  constructor(requests: Requests, what: string, { onError }: Mirroring) {
    this.#requests = requests;
    const print = (error: unknown): void => {
      // Retries warns of an outage once it has lasted for a while, so nothing is printed here.
      if (requests.nodes.hasAnswered && !isRefusal(error)) return;
      warn(`${what} does not follow the cluster: ${isPaxmeshError(error) ? reasonFor(error) : error}`);
    };
    this.#report = onError ?? print;
  }

  clear(): void {
    this.#count = 0;
    this.#reported.clear();
  }

  add(error: unknown): void {
    this.#count += 1;
    const kind = isPaxmeshError(error) ? error.code : String(error);
    if (this.#count < Math.max(this.#requests.nodes.count, FAILURES_MIN) || this.#reported.has(kind)) return;
    this.#reported.add(kind);
    // Call it outside of the stream's loop, so that a callback that throws causes an unhandled rejection instead of silently
    // ending the mirror.
    void Promise.resolve(error).then(this.#report);
  }
}

/**
 * Calls `request` for each connection, so that it starts at the caller's current position. Throws the errors that
 * Retries considers final, except for a mirror. `what` names the stream in messages. `isWatch`: the app iterates over it.
 */
export async function* frames<Frame>(
  requests: Requests,
  what: string,
  request: () => Request,
  mirroring?: Mirroring,
  isWatch = mirroring === undefined,
): AsyncGenerator<Frame, void> {
  const { signal, forget } = either(
    request().signal,
    requests.closing,
    isWatch ? requests.drain.watchesEnded : undefined,
  );
  const retries = retriesOf(requests.nodes, mirroring?.onError === undefined ? what : null, FIRST_MS);
  const reports = mirroring && new Reports(requests, what, mirroring);
  let isReported = mirroring?.fromStart === true;
  try {
    for (let failures = 1; ; failures++) {
      try {
        for await (const { frame, text } of framesIn(
          requests.nodes.stream({ ...request(), signal, failed: retries.failed }),
        )) {
          retries.served();
          reports?.clear();
          isReported = true;
          failures = 1;
          if (frame.type === 'members') requests.nodes.membersChanged();
          // Each number in a machine's answer was a `number`, so it must not become a bigint.
          yield (frame.type === 'answer' ? frame : withExactNumbers(frame, text)) as Frame;
        }
      } catch (error) {
        if (signal.aborted) return;
        if (newHistory(error) !== null) {
          // The caller's position is no longer valid. A watch of the state can start over, but a reader that names its history can't.
          const { watch, gid } = request().query ?? {};
          if (watch !== true || gid !== undefined) throw error;
        } else {
          retries.failed(error);
          if (reports !== undefined && isReported) reports.add(error);
          else retries.check(forApp(error));
        }
      }
      await pause(failures < QUICK_FAILURES ? PAUSE_MS : LONG_PAUSE_MS, signal).catch(() => undefined);
    }
  } finally {
    forget();
  }
}

/** Returns each frame with its text. Throws if a proxy has answered with something else, such as a page. */
export async function* framesIn(
  chunks: AsyncIterable<Uint8Array>,
): AsyncGenerator<{ readonly frame: { readonly type: string }; readonly text: string }, void> {
  let isEmpty = true;
  for await (const text of eventsIn(chunks)) {
    const frame = parse(text, 200) as { readonly type?: unknown } | null;
    if (typeof frame?.type !== 'string') throw foreignAnswer(200);
    isEmpty = false;
    yield { frame: frame as { readonly type: string }, text };
  }
  if (isEmpty) throw foreignAnswer(200);
}

/** Returns the data of each event. It takes every spelling that the standard allows, because a proxy can write the events again. */
export async function* eventsIn(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<string, void> {
  const decoder = new TextDecoder();
  /** A line with a large value arrives in many chunks. Each chunk is searched only once. */
  let line = '';
  let data: string[] = [];
  /** The two characters of a CRLF can be in different chunks. */
  let isAfterReturn = false;
  for await (const chunk of chunks) {
    const text = decoder.decode(chunk, { stream: true });
    const lines = isAfterReturn && text.startsWith('\n') ? text.slice(1) : text;
    if (text !== '') isAfterReturn = text.endsWith('\r');
    const [end = '', ...next] = lines.split(lines.includes('\r') ? /\r\n?|\n/ : '\n');
    line += end;
    for (const begin of next) {
      if (line === 'data' || line.startsWith('data:')) data.push(line.slice(line[5] === ' ' ? 6 : 5));
      else if (line === '' && data.length > 0) {
        yield data.join('\n');
        data = [];
      }
      line = begin;
    }
  }
}
