// Frames the rows of every list, and says what the page knows about the rest. A list is only called empty if it's current and
// complete.
import type { ComponentChildren } from 'preact';
import { contact } from './cluster.js';
import { timeOfDay } from './format.js';
import type { Polled } from './polled.js';
import { Failure, sentence } from './task.js';

type Source = Pick<Polled<unknown>, 'isCurrent' | 'failure' | 'readAt'>;

interface ListProps {
  readonly source: Source;
  readonly count: number;
  /** Says that there are no rows at all. */
  readonly empty: ComponentChildren;
  /** Says what wasn't read, and how to see it. Null if the list is complete. */
  readonly rest: ComponentChildren;
  readonly children: ComponentChildren;
}

export function List({ source, count, empty, rest, children }: ListProps) {
  const isCurrent = source.isCurrent.value;
  return (
    <>
      <div class={isCurrent ? '' : 'stale'}>
        {children}
        {(isCurrent || count > 0) && rest}
      </div>
      {count === 0 && isCurrent && rest === null && <p class="empty muted">{empty}</p>}
      {count === 0 && !isCurrent && (
        <p class="empty muted">{source.failure.value === null ? 'Reading …' : 'Unknown at the moment.'}</p>
      )}
      <Outdated source={source} />
    </>
  );
}

/** Says why something isn't up to date, unless the whole page has lost contact and says so itself. */
export function Outdated({ source: { failure, readAt } }: { readonly source: Source }) {
  if (failure.value === null || contact.value === 'lost') return null;
  const since = readAt.value === null ? '' : ` This was last read at ${timeOfDay(readAt.value)}.`;
  return <Failure text={sentence(failure.value) + since} />;
}

export function ShowMore({ onClick }: { readonly onClick: () => void }) {
  return (
    <button type="button" class="plain more" onClick={onClick}>
      Show more
    </button>
  );
}
