import { useSignal } from '@preact/signals';
import { useEffect } from 'preact/hooks';
import { hrefTo } from '../address.js';
import { poll, status } from '../cluster.js';
import { LongText } from '../long-text.js';
import { get, inGroup } from '../server.js';
import { messageOf, sentence } from '../task.js';
import { type DetailProps, type Named, NamedList } from './named-list.js';

const EVERY_MS = 1000;

export function Machines() {
  return (
    <NamedList
      title="Machines"
      section="machines"
      read={async (prefix) => {
        const names = status.peek()?.machines ?? [];
        return { items: names.filter((name) => name.startsWith(prefix)).map((name) => ({ name })), next: null };
      }}
      summary={() => null}
      Detail={Detail}
      empty="This group has no state machines of your own."
    >
      <p class="muted">Open your own state machine to see its state.</p>
    </NamedList>
  );
}

function Detail({ item: { name } }: DetailProps<Named>) {
  const state = useSignal<string | null>(null);
  const failure = useSignal<string | null>(null);
  useEffect(
    () =>
      poll(EVERY_MS, async () => {
        try {
          const query = new URLSearchParams({ name, read: 'local' });
          state.value = JSON.stringify(await get(inGroup(`/machines?${query}`)), null, 2);
          failure.value = null;
        } catch (error) {
          failure.value = messageOf(error);
        }
      }),
    [],
  );
  return (
    <>
      {failure.value === null ? (
        state.value !== null && <LongText text={state.value} />
      ) : (
        <p class="error" role="alert">
          {sentence(failure.value)}
        </p>
      )}
      <footer>
        <a href={hrefTo(['log', name])}>Its commands in the log</a>
      </footer>
    </>
  );
}
