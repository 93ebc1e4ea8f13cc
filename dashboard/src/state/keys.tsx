import { PaxmeshError } from '@paxmesh/client';
import { useSignal } from '@preact/signals';
import { useEffect, useRef } from 'preact/hooks';
import { address, hrefTo, replace } from '../address.js';
import { mayWrite, poll } from '../cluster.js';
import { age, count } from '../format.js';
import { Search } from '../search.js';
import { inGroup, request, textIn } from '../server.js';
import { Confirm, Failure, messageOf, Outcome, type Task, useTask } from '../task.js';
import { type Page, readFolder } from './key-folder.js';
import { OpenPanel } from './named-list.js';

interface OpenKey {
  readonly key: string;
  /** The stored text. It is never parsed, because long numbers would lose digits. */
  readonly text: string;
  /** The content type, or null when the value is not text, or too long to be changed in a page. */
  readonly type: string | null;
  /** null while the key does not exist. */
  readonly etag: string | null;
  /** In milliseconds since 1970. Absent: the key does not expire. */
  readonly endsAt?: number;
}

const EVERY_MS = 1000;
const JSON_TYPE = 'application/json';
/** Browsers take seconds for each letter that is typed into a longer text. */
const TEXT_BYTES_MAX = 500_000;
const pathOf = (key: string): string => inGroup(`/kv?key=${encodeURIComponent(key)}`);

/** Returns the address of a folder, or of a key that is open in it. */
const hrefOf = (folder: string, ...key: readonly string[]): string => hrefTo(['state', 'keys', folder, ...key]);

export function Keys() {
  const [, , folder = ''] = address.value;
  return <Folder key={folder} folder={folder} />;
}

function Folder({ folder }: { readonly folder: string }) {
  const [, , , key = null] = address.value;
  const beginning = useSignal('');
  const page = useSignal<Page | null>(null);
  /** The search for which a second page was loaded. Its list is not refreshed from then on. */
  const extended = useSignal<string | null>(null);
  const failure = useSignal<string | null>(null);
  const open = useSignal<OpenKey | null>(null);
  const task = useTask();
  /** The key that the user has clicked last. Its value may still be on its way. */
  const clicked = useRef<string | null>(null);

  const refresh = async (): Promise<void> => {
    const { value: wanted } = beginning;
    try {
      const answer = await readFolder(folder, null, wanted);
      if (wanted !== beginning.peek() || wanted === extended.peek()) return;
      page.value = answer;
      failure.value = null;
    } catch (error) {
      failure.value = messageOf(error);
    }
  };
  const showMore = async (): Promise<void> => {
    const { value: known } = page;
    if (known === null) return;
    extended.value = beginning.value;
    await task.run(async () => {
      const { entries, after } = await readFolder(folder, known.after, beginning.value);
      if (known === page.value) page.value = { entries: [...known.entries, ...entries], after };
      return null;
    });
  };
  const openKey = (wanted: string) =>
    task.run(async () => {
      clicked.current = wanted;
      const known = await readKey(wanted);
      if (clicked.current === wanted) open.value = known;
      return null;
    });
  /** Shows another key, or none. It is also the open one after a reload. */
  const show = (next: OpenKey | null): void => {
    open.value = next;
    clicked.current = next?.key ?? null;
    replace('state', 'keys', folder, next !== null && next.etag !== null ? next.key : '');
  };
  useEffect(() => poll(EVERY_MS, refresh), []);
  useEffect(() => {
    if (key !== null && key !== clicked.current) void openKey(key);
  }, [key]);

  const { entries = [], after = null } = page.value ?? {};
  const { value: known } = open;
  return (
    <div class="split">
      <section class="panel flush" aria-label="Keys">
        <header class="path">
          <Path folder={folder} />
          <Search text={beginning} />
          {mayWrite.value && (
            <button
              type="button"
              onClick={() => {
                task.outcome.value = null;
                show({ key: folder, text: '', type: JSON_TYPE, etag: null });
              }}
            >
              New key
            </button>
          )}
        </header>
        <ul class="keys">
          {entries.map((entry) => (
            <li key={entry.path}>
              {entry.kind === 'folder' ? (
                <a href={hrefOf(entry.path)}>
                  <b>{entry.name}</b>{' '}
                  <span class="muted">
                    {count(entry.keys)}
                    {entry.hasMore && '+'}
                  </span>
                </a>
              ) : (
                <a
                  href={hrefOf(folder, entry.path)}
                  aria-current={known?.key === entry.path ? 'true' : undefined}
                  // The address may already name it, and its value may have changed.
                  onClick={() => entry.path === key && openKey(entry.path)}
                >
                  <span>
                    {entry.name === '' ? '/' : entry.name}{' '}
                    {entry.expiresInMs !== undefined && <span class="muted">expires in {age(entry.expiresInMs)}</span>}
                  </span>{' '}
                  <code>{entry.preview}</code>
                </a>
              )}
            </li>
          ))}
        </ul>
        {after !== null && (
          <button type="button" class="plain more" disabled={task.isRunning.value} onClick={showMore}>
            Show more
          </button>
        )}
        {page.value !== null && entries.length === 0 && (
          <p class="empty muted">
            {beginning.value !== ''
              ? 'No names start with this prefix.'
              : folder === ''
                ? 'There are no keys yet.'
                : 'This folder is empty.'}
          </p>
        )}
        <Failure text={failure.value} />
      </section>
      <OpenPanel name={known === null ? null : known.etag === null ? 'New key' : known.key} onClose={() => show(null)}>
        {known === null ? (
          <p class="muted">Open a key to see its whole value.</p>
        ) : (
          <Editor
            key={known.key}
            known={known}
            task={task}
            reload={openKey}
            onChange={(next) => {
              if (open.peek() === known) show(next);
            }}
          />
        )}
        <Outcome task={task} />
      </OpenPanel>
    </div>
  );
}

function Path({ folder }: { readonly folder: string }) {
  const parts = folder.split('/').slice(0, -1);
  return (
    <nav aria-label="Folder">
      <a href={hrefOf('')}>Keys</a>
      {parts.map((name, index) => {
        const path = `${parts.slice(0, index + 1).join('/')}/`;
        return (
          <a key={path} href={hrefOf(path)}>
            {name || '/'}
          </a>
        );
      })}
    </nav>
  );
}

async function readKey(key: string): Promise<OpenKey> {
  const answer = await request(`${pathOf(key)}&read=local`);
  const type = answer.headers.get('content-type') ?? '';
  const isText = /json|^text\//.test(type) && answer.bytes.length <= TEXT_BYTES_MAX;
  const text = isText ? textIn(answer) : `${count(answer.bytes.length)} bytes of ${type}`;
  const leftMs = answer.headers.get('paxmesh-expires-in-ms');
  const end = leftMs === null ? {} : { endsAt: Date.now() + Number(leftMs) };
  return { key, text, type: isText ? type : null, etag: answer.headers.get('etag'), ...end };
}

/** Returns the type to store a text with. Text stays text, even if it could be parsed as JSON. */
function typeFor(text: string, known: string | null): string {
  if (known !== null && known !== JSON_TYPE) return known;
  try {
    JSON.parse(text);
    return JSON_TYPE;
  } catch {
    return 'text/plain';
  }
}

interface EditorProps {
  readonly known: OpenKey;
  readonly task: Task;
  readonly reload: (key: string) => Promise<boolean>;
  /** Shows what the key holds after a change, or null when it is deleted. */
  readonly onChange: (next: OpenKey | null) => void;
}

function Editor({ known, task, reload, onChange }: EditorProps) {
  const { key, text, type, etag, endsAt } = known;
  const mayEdit = mayWrite.value && type !== null;
  const form = useRef<HTMLFormElement>(null);
  const field = (name: string): string => String(new FormData(form.current ?? undefined).get(name) ?? '');
  const nameOf = (): string => (etag === null ? field('key') : key);
  const save = (event: SubmitEvent): void => {
    event.preventDefault();
    const name = nameOf();
    const written = field('value');
    void task.run(async () => {
      const condition: Record<string, string> = etag === null ? { 'if-none-match': '*' } : { 'if-match': etag };
      const stored = typeFor(written, type);
      const headers = { 'content-type': stored, ...condition };
      const answer = await request(`${pathOf(name)}&keepTtl=true`, { method: 'PUT', text: written, headers });
      onChange({ ...known, key: name, text: written, type: stored, etag: answer.headers.get('etag') });
      return 'Saved.';
    });
  };
  const remove = () =>
    task.run(async () => {
      await request(pathOf(key), { method: 'DELETE', headers: { 'if-match': etag ?? '*' } });
      onChange(null);
      return `${key} was deleted.`;
    });
  const { error } = task.outcome.value ?? {};
  const hasChanged = error instanceof PaxmeshError && error.code === 'precondition-failed';
  return (
    <form ref={form} onSubmit={save}>
      {etag === null && (
        <label class="field">
          Name
          <input name="key" defaultValue={key} placeholder="flags/beta" required />
        </label>
      )}
      <label class="field">
        Value, as JSON or text
        <textarea
          name="value"
          readOnly={!mayEdit || task.isRunning.value}
          spellcheck={false}
          defaultValue={text}
          key={etag}
        />
      </label>
      <p class="muted small">
        {etag !== null && `${type ?? 'Shown by the command paxmesh kv get'}, written at ${etag.replaceAll('"', '')}`}
        {endsAt !== undefined && `, expires at ${new Date(endsAt).toLocaleString()}`}
      </p>
      {hasChanged && (
        <button type="button" onClick={() => reload(nameOf())}>
          Show the current value
        </button>
      )}
      {mayEdit && (
        <div class="row">
          <button type="submit" class="primary" disabled={task.isRunning.value}>
            Save
          </button>
          {etag !== null && (
            <Confirm label="Delete" confirm="Delete it" isDisabled={task.isRunning.value} onConfirm={remove} />
          )}
        </div>
      )}
    </form>
  );
}
