// Searches and follows the log for the Log page. A view always says which instances it has covered, because the log can be far too
// long to read.
import type { InstancePage } from '#schemas/instance.js';
import type { GroupReport } from './cluster.js';
import { type Instance, olderPages } from './log-pages.js';
import type { Value } from './log-values.js';
import { pause } from './polled.js';
import { get, getValues, inGroup } from './server.js';

export interface LogView {
  /** Newest first, with the values that are shown. */
  readonly instances: readonly Instance[];
  /** The covered instances, and how many of them weren't read. */
  readonly first: number;
  readonly last: number;
  readonly skipped: number;
  /** Where the log began when the search did. */
  readonly firstKept: number;
  readonly isSearching: boolean;
}

export interface LogQuestion {
  readonly group: string;
  /** The newest instance to show, or null to follow the log. */
  readonly end: number | null;
  readonly isShown: (value: Value) => boolean;
}

const SHOWN_MAX = 500;
/** A search ends when it has found ENOUGH, or has covered HISTORY instances. */
const ENOUGH = 50;
const HISTORY = 5000;
/** The limit instead of HISTORY while the user asks for older instances, and none has been found. */
const HISTORY_MAX = 100_000;
const FOLLOWED_PAGE = 200;
/** A page that has fallen further behind the log skips to its newest instances. */
const LAG_MAX = 2000;
const WAIT_MS = 2000;
/** Time between two drawings of a busy log. */
const DRAWING_MS = 250;
/** Each typed letter begins a new search, so a search first waits for the next one. */
const TYPING_MS = 100;

export async function* logViews(question: LogQuestion, signal: AbortSignal): AsyncGenerator<LogView, void> {
  const { group, end, isShown } = question;
  await pause(TYPING_MS);
  if (signal.aborted) return;
  const { lastChosen, firstKept } = await get<GroupReport>(inGroup('', group));
  const last = end ?? lastChosen;
  let view: LogView = { instances: [], first: last + 1, last, skipped: 0, firstKept, isSearching: false };
  if (last > lastChosen) return yield view;
  for await (const { items, first, missing } of olderPages(last, firstKept, { all: 'true' }, group)) {
    const instances = [...view.instances, ...withValues(items, isShown)];
    view = limited({ ...view, instances, first, skipped: view.skipped + missing });
    const reach = end !== null && instances.length === 0 ? HISTORY_MAX : HISTORY;
    if (instances.length >= ENOUGH || last - first + 1 >= reach || first === firstKept) break;
    yield { ...view, isSearching: true };
  }
  yield view;
  if (end === null) yield* followed(view, question);
  else await new Promise((done) => signal.addEventListener('abort', done));
}

async function* followed(start: LogView, { group, isShown }: LogQuestion): AsyncGenerator<LogView, void> {
  for (let view = start, from = start.last + 1; ; await pause(DRAWING_MS)) {
    const query = `from=${from}&limit=${FOLLOWED_PAGE}&all=true&waitMs=${WAIT_MS}`;
    const { items, next, lastChosen } = await getValues<InstancePage>(inGroup(`/instances?${query}`, group));
    const instances = [...withValues(items, isShown).reverse(), ...view.instances];
    view = limited({ ...view, instances, last: next - 1, skipped: view.skipped + from - view.last - 1 });
    yield view;
    from = lastChosen - next > LAG_MAX ? lastChosen - FOLLOWED_PAGE + 1 : next;
  }
}

function limited(view: LogView): LogView {
  const { instances, last, skipped } = view;
  if (instances.length <= SHOWN_MAX) return view;
  const first = (instances[SHOWN_MAX]?.instanceId ?? 0) + 1;
  const shown = instances.slice(0, SHOWN_MAX);
  return { ...view, instances: shown, first, skipped: Math.min(skipped, last - first + 1 - SHOWN_MAX) };
}

function withValues(items: readonly Instance[], isShown: (value: Value) => boolean): Instance[] {
  return items
    .map((instance) => ({ ...instance, values: instance.values.filter(isShown) }))
    .filter(({ values }) => values.length > 0);
}
