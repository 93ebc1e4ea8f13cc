// Lists the commands of a machine that have failed most recently. The state only knows the last one, so the others are searched in
// the log before it.
import { useSignal } from '@preact/signals';
import { useRef } from 'preact/hooks';
import type { MachineActivity } from '#engine/views.js';
import { hrefTo } from '../address.js';
import { status } from '../cluster.js';
import { count, moment, shortened } from '../format.js';
import { List } from '../list.js';
import { type Instance, olderPages } from '../log-pages.js';
import { refusalOf, textOf, type Value } from '../log-values.js';
import { usePolled } from '../polled.js';
import { group } from '../server.js';
import { EVERY_MS } from './api.js';
import { Json } from './json.js';

interface Failed extends Value {
  readonly instanceId: number;
  readonly time: string | null;
}

interface Found {
  /** The instance of the last failure, and the first one that was searched. */
  readonly last: number;
  readonly first: number;
  readonly items: readonly Failed[];
}

const FIRST = 5;
const MORE = 20;
const COMMAND_CHARS = 400;
/** Instances can be large, so a search begins with few of them, and stops after a while. */
const STEP = { first: 8, most: 1000 };
const SEARCH_MS = 500;

/** Searches backward from `last`. It takes over what `known` has covered, and only continues beyond that with `goesFurther`. */
async function search(
  machine: string,
  last: number,
  wanted: number,
  known: Found | null,
  goesFurther: boolean,
): Promise<Found> {
  const items: Failed[] = [];
  const until = performance.now() + SEARCH_MS;
  let [first, step, covered] = [last + 1, STEP.first, known !== null && known.last <= last ? known : null];
  while (first > 0 && items.length < wanted && (covered?.last === first - 1 || performance.now() < until)) {
    if (covered?.last === first - 1) {
      items.push(...covered.items);
      [first, covered] = [covered.first, null];
      if (goesFurther) continue;
      break;
    }
    const from = Math.max(first - step, (covered?.last ?? -1) + 1);
    for await (const page of olderPages(first - 1, from, { machines: machine, all: 'true' }, group.peek()))
      items.push(...page.items.flatMap(failedIn));
    [first, step] = [from, Math.min(2 * step, STEP.most)];
  }
  return { last, first, items };
}

function failedIn({ instanceId, time, values }: Instance): readonly Failed[] {
  return values.flatMap((value) => (refusalOf(value) === 'failed' ? { ...value, instanceId, time } : [])).reverse();
}

/** Comes from the same status as the warnings, so that the page never shows two numbers of failures. */
export function activityOf(machine: string): MachineActivity | undefined {
  return new Map(Object.entries(status.value?.machineActivity ?? {})).get(machine);
}

export function Failures({ machine: name }: { readonly machine: string }) {
  const { failures = 0, lastFailure } = activityOf(name) ?? {};
  const wanted = useSignal(FIRST);
  const newest = useRef({ lastFailure, failures });
  newest.current = { lastFailure, failures };
  const known = useRef<{ readonly wanted: number; readonly found: Found } | null>(null);
  const polled = usePolled(EVERY_MS, async () => {
    const [{ value: most }, { current: before }] = [wanted, known];
    const last = newest.current.lastFailure?.instanceId ?? -1;
    if (before?.wanted === most && before.found.last === last) return before.found;
    const existing = Math.min(most, newest.current.failures);
    const found = await search(name, last, existing, before?.found ?? null, most !== before?.wanted);
    known.current = { wanted: most, found };
    return found;
  });
  const { items: found = [], first = 0, last = -1 } = polled.value.value ?? {};
  const items = found.slice(0, wanted.value);
  const isOlderKept = first > 0 || found.length > items.length;
  const rest = (
    <p class="note muted small">
      {count(items.length)} of {count(failures)}
      {items.length < wanted.value && last >= 0 && `, in instances ${count(first)} to ${count(last)}`} ·{' '}
      {isOlderKept ? (
        <button type="button" class="link" onClick={() => (wanted.value += MORE)}>
          Look for older ones
        </button>
      ) : (
        'the log no longer has the others'
      )}
    </p>
  );
  return (
    <section class="panel flush" aria-label="Recent failures">
      <header class="path">
        <h2>Recent failures</h2>
        {failures > 0 && (
          <span class="muted small">
            Logged as <code>machine-failed</code>
          </span>
        )}
      </header>
      <List
        source={polled}
        count={items.length}
        empty="No command has failed."
        rest={items.length < failures ? rest : null}
      >
        <ul class="events">
          {items.map((item) => (
            <li key={`${item.instanceId}.${item.index}`}>
              <p>
                <a href={hrefTo(['log', name, String(item.instanceId)])}>Instance {count(item.instanceId)}</a>
              </p>
              <time class="muted">{moment(item.time)}</time>
              <Json isBrief text={shortened(textOf(item), COMMAND_CHARS)} />
              {item.reason === 'too-much-work' && <p class="error small">{item.detail}</p>}
            </li>
          ))}
        </ul>
      </List>
    </section>
  );
}
