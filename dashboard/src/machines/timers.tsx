// Lists a machine's timers: first those that are failing, and then the next ones that are due.
import { useSignal } from '@preact/signals';
import { timeOf } from '#health';
import { count } from '../format.js';
import { List, ShowMore } from '../list.js';
import { usePolled } from '../polled.js';
import { EVERY_MS, type Page, read } from './api.js';
import { Json } from './json.js';

interface Timer {
  readonly name: string;
  readonly command: unknown;
  readonly dueAt: string | null;
  readonly dueInMs: number;
  readonly failures: number;
  readonly crashes: number;
}

const FIRST = 5;
const MORE = 50;
/** The most that one request returns. */
const TIMERS_MAX = 1000;

async function readTimers(name: string, limit: number): Promise<Omit<Page<Timer>, 'next'>> {
  const pageOf = (failing: boolean) => read<Page<Timer>>('/timers', { name, failing, limit });
  const [failing, all] = await Promise.all([pageOf(true), pageOf(false)]);
  const byName = new Map([...failing.items, ...all.items].map((timer) => [timer.name, timer]));
  return { size: all.size, items: [...byName.values()].slice(0, limit) };
}

export function Timers({ machine }: { readonly machine: string }) {
  const limit = useSignal(FIRST);
  const polled = usePolled(EVERY_MS, () => readTimers(machine, limit.value));
  const { items = [], size = 0 } = polled.value.value ?? {};
  const canGrow = items.length === limit.value && limit.value < TIMERS_MAX;
  const rest = canGrow ? (
    <ShowMore onClick={() => (limit.value = Math.min(TIMERS_MAX, limit.value + MORE))} />
  ) : (
    <p class="note muted">
      <code>paxmesh machines timers {machine}</code> prints all of them.
    </p>
  );
  return (
    <section class="panel flush" aria-label="Timers">
      <header class="path">
        <h2>Timers</h2>
        {items.length < size && (
          <span class="muted small">
            {count(items.length)} of {count(size)}
          </span>
        )}
      </header>
      <List source={polled} count={items.length} empty="No timer is set." rest={items.length < size ? rest : null}>
        <ul class="events">
          {items.map((timer) => (
            <TimerItem key={timer.name} timer={timer} />
          ))}
        </ul>
      </List>
    </section>
  );
}

function TimerItem({ timer: { name, command, dueAt, dueInMs, failures, crashes } }: { readonly timer: Timer }) {
  const attempts = failures + crashes;
  const when = dueInMs < 0 ? `${timeOf(-dueInMs)} late` : `${attempts > 0 ? 'again ' : ''}in ${timeOf(dueInMs)}`;
  return (
    <li>
      <p>
        <b>{name}</b>{' '}
        {attempts > 0 && <span class="tag error">failed {attempts === 1 ? 'once' : `${count(attempts)} times`}</span>}
      </p>
      <time class="muted" title={dueAt === null ? undefined : new Date(dueAt).toLocaleString()}>
        {when}
      </time>
      <Json isBrief text={JSON.stringify(command)} />
    </li>
  );
}
