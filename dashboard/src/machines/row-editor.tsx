// Shows and repairs one row. The text follows the stored value until the user types, and a repair names the value that the user has
// seen, so it never replaces a later change of the app.
import { isPaxmeshError } from '@paxmesh/client/errors.js';
import { useSignal } from '@preact/signals';
import { Outdated } from '../list.js';
import { usePolled } from '../polled.js';
import { type RequestOptions, request } from '../server.js';
import { Confirm, Outcome, useTask } from '../task.js';
import { isJson } from '../typed-value.js';
import { EVERY_MS, pathOf, type RowPage, read } from './api.js';
import { indented } from './json.js';

interface RowEditorProps {
  readonly machine: string;
  readonly field: string;
  /** Null for a field that is a single value. */
  readonly entry: string | null;
  readonly onRepair: () => void;
}

interface Version {
  readonly text: string;
  /** Null if the row doesn't exist. */
  readonly etag: string | null;
  /** Why it can't be edited here, or null. */
  readonly obstacle: string | null;
}

type Place = Readonly<Record<'name' | 'field' | 'key', string | null>>;

/** Browsers take seconds for each letter that is typed into a longer text. */
const TEXT_CHARS_MAX = 200_000;
const ABSENT: Version = { text: '', etag: null, obstacle: null };

async function readRow(place: Place): Promise<Version> {
  try {
    const { type, items } = await read<RowPage>('/rows', { ...place, limit: 1, preview: TEXT_CHARS_MAX });
    const { value, preview, etag = null } = items[0] ?? {};
    if (type === 'Set') return { text: '', etag, obstacle: 'This key is in the Set.' };
    if (preview === undefined) return { text: indented(value ?? null), etag, obstacle: null };
    return {
      text: `${preview}…`,
      etag,
      obstacle: 'This is only its beginning. Use paxmesh machines to see or change all of it.',
    };
  } catch (error) {
    if (isPaxmeshError(error, 'key-not-found')) return ABSENT;
    throw error;
  }
}

export function RowEditor({ machine, field, entry, onRepair }: RowEditorProps) {
  const place: Place = { name: machine, field, key: entry };
  const stored = usePolled(EVERY_MS, () => readRow(place));
  const edit = useSignal<{ readonly base: Version; readonly text: string } | null>(null);
  const task = useTask();
  const { value: current } = stored.value;
  if (current === null) return <Outdated source={stored} />;
  const { base, text } = edit.value ?? { base: current, text: current.text };
  const isBusy = task.isRunning.value;
  const repair = (done: string, options: RequestOptions) =>
    task.run(async () => {
      if (options.text !== undefined) isJson(options.text, true);
      const headers = { 'content-type': 'application/json', 'if-match': base.etag ?? '*' };
      await request(pathOf('/rows', place), { ...options, headers });
      stored.refresh(options.text === undefined ? ABSENT : { ...base, text });
      edit.value = null;
      onRepair();
      return done;
    });
  return (
    <>
      {base.etag === null ? (
        <p class="muted">This {entry === null ? 'field' : 'entry'} does not exist.</p>
      ) : (
        <div class={`editor ${stored.isCurrent.value ? '' : 'stale'}`}>
          {text + base.text !== '' && (
            <textarea
              aria-label="Value"
              readOnly={base.obstacle !== null || isBusy}
              spellcheck={false}
              value={text}
              onInput={(event) => (edit.value = { base, text: event.currentTarget.value })}
            />
          )}
          <p class="muted small">
            {base.obstacle ?? "The machine's code doesn't check a repair."}
            {text.includes('"shared"') && ' A shared object changes in all its places.'}
          </p>
          {base.etag !== current.etag && (
            <p class="advice">
              It was {current.etag === null ? 'deleted' : 'changed'} after you began to edit it.{' '}
              <button type="button" class="link" onClick={() => (edit.value = task.outcome.value = null)}>
                Discard your text
              </button>
            </p>
          )}
          <div class="row">
            {text !== base.text && (
              <Confirm
                key="save"
                label="Save"
                confirm="Write it"
                isDisabled={isBusy}
                onConfirm={() => repair('Saved', { method: 'PUT', text })}
              />
            )}
            {text === base.text && entry !== null && (
              <Confirm
                key="delete"
                label="Delete"
                confirm="Delete it"
                isDisabled={isBusy}
                onConfirm={() => repair('Deleted', { method: 'DELETE' })}
              />
            )}
          </div>
        </div>
      )}
      <Outcome task={task} />
      <Outdated source={stored} />
    </>
  );
}
