// Runs a query of a machine, once or every second.
import { writeJson } from '@paxmesh/client/stringify-json.js';
import { useSignal } from '@preact/signals';
import { useRef } from 'preact/hooks';
import { count, timeOfDay } from '../format.js';
import { Outdated } from '../list.js';
import { usePolled } from '../polled.js';
import { getValues } from '../server.js';
import { messageOf, sentence } from '../task.js';
import { pathOf, read, untilAborted } from './api.js';
import { Json } from './json.js';

type Answer = { readonly text: string } | { readonly failure: string };

const LIVE_MS = 1000;
/** The types only change with a deploy. */
const TYPES_MS = 10_000;
/** Browsers take seconds to show a longer text. */
const CHARS_MAX = 100_000;

async function answerTo(name: string, query: string): Promise<Answer> {
  try {
    const path = pathOf('', { name, query: query.trim() === '' ? null : query });
    return { text: String(writeJson(await getValues(path), 2)) };
  } catch (error) {
    return { failure: messageOf(error) };
  }
}

export function Query({ machine }: { readonly machine: string }) {
  const offered = usePolled(TYPES_MS, () =>
    read<{ readonly types: readonly string[] | null }>('/queries', { name: machine }),
  );
  const types = offered.value.value?.types ?? [];
  const example = types[0] === undefined ? '' : JSON.stringify({ type: types[0] });
  const text = useSignal('');
  const input = useRef<HTMLInputElement>(null);
  /** A new object for each run. */
  const asked = useSignal<{ readonly query: string } | null>(null);
  const isLive = useSignal(false);
  const polled = usePolled(LIVE_MS, async function* (signal): AsyncGenerator<Answer> {
    const [question, isRepeated] = [asked.value, isLive.value];
    const answer = question && (await answerTo(machine, question.query));
    if (answer !== null) yield answer;
    // A query that fails could fill the node's log, so it's never repeated.
    if (answer === null || !isRepeated || 'failure' in answer) await untilAborted(signal);
  });
  const { value: answer } = polled.value;
  const choose = (type: string): void => {
    text.value = JSON.stringify({ type });
    input.current?.focus();
  };
  const submit = (event: SubmitEvent): void => {
    event.preventDefault();
    if (text.value.trim() === '') text.value = example;
    asked.value = { query: text.value };
  };
  return (
    <section class="panel query" aria-label="Query">
      <header class="row">
        <h2>Query</h2>
        {types.map((type) => (
          <button
            key={type}
            type="button"
            class="chip"
            aria-pressed={text.value.includes(JSON.stringify({ type }).slice(1, -1))}
            onClick={() => choose(type)}
          >
            {type}
          </button>
        ))}
      </header>
      <form onSubmit={submit}>
        <input
          ref={input}
          class="code"
          aria-label="Query as JSON"
          placeholder={example || 'Any JSON, or nothing for null'}
          spellcheck={false}
          autocapitalize="off"
          value={text.value}
          onInput={(event) => (text.value = event.currentTarget.value)}
        />
        <button type="submit" class="primary">
          Run
        </button>
      </form>
      <Outdated source={offered} />
      {answer !== null && (
        <div class={`answer ${polled.isCurrent.value ? '' : 'stale'}`}>
          {'failure' in answer ? (
            <p class="error" role="alert">
              {sentence(answer.failure)}
            </p>
          ) : (
            <pre>
              <Json text={answer.text.slice(0, CHARS_MAX)} />
              {answer.text.length > CHARS_MAX && `\n… and ${count(answer.text.length - CHARS_MAX)} more characters`}
            </pre>
          )}
          <p class="row muted small">
            Answered at {timeOfDay(polled.readAt.value as Date)}
            {'text' in answer && (
              <label class="end">
                <input type="checkbox" checked={isLive.value} onChange={() => (isLive.value = !isLive.value)} />
                Repeat every second
              </label>
            )}
          </p>
        </div>
      )}
    </section>
  );
}
