// Shows and changes one key. The text follows the stored value until the user types, and a write names the version that the user has
// seen, so it never replaces another writer's change.
import { isPaxmeshError } from '@paxmesh/client/errors.js';
import { useSignal } from '@preact/signals';
import { mayWrite } from '../cluster.js';
import { count } from '../format.js';
import { Outdated } from '../list.js';
import { usePolled } from '../polled.js';
import { inGroup, type RequestOptions, request, textIn } from '../server.js';
import { Confirm, Outcome, type Task } from '../task.js';
import { InvalidJson, isJson } from '../typed-value.js';

interface Version {
  /** The stored text. It is never parsed, because long numbers would lose digits. */
  readonly text: string;
  /** The content type, or null when the value is not text, or too long to be changed in a page. */
  readonly type: string | null;
  /** null if the key does not exist. */
  readonly etag: string | null;
  /** In milliseconds since 1970. Absent: the key does not expire. */
  readonly endsAt?: number;
}

const ABSENT: Version = { text: '', type: null, etag: null };
const EVERY_MS = 1000;
const JSON_TYPE = 'application/json';
const TEXT_TYPE = 'text/plain';
/** Browsers take seconds for each letter that is typed into a longer text. */
const TEXT_BYTES_MAX = 500_000;
const pathOf = (key: string): string => inGroup(`/kv?key=${encodeURIComponent(key)}`);

/** The key isn't at the version that the user has seen. */
class Conflict extends Error {}

async function readKey(key: string): Promise<Version> {
  try {
    const answer = await request(`${pathOf(key)}&read=local`);
    const type = answer.headers.get('content-type') ?? '';
    const isText = /json|^text\//.test(type) && answer.bytes.length <= TEXT_BYTES_MAX;
    const text = isText ? textIn(answer) : `${count(answer.bytes.length)} bytes of ${type}`;
    const leftMs = answer.headers.get('paxmesh-expires-in-ms');
    const end = leftMs === null ? {} : { endsAt: Date.now() + Number(leftMs) };
    return { text, type: isText ? type : null, etag: answer.headers.get('etag'), ...end };
  } catch (error) {
    if (isPaxmeshError(error, 'key-not-found')) return ABSENT;
    throw error;
  }
}

/** Returns the new ETag. Throws Conflict. */
async function change(path: string, { etag }: Version, options: RequestOptions): Promise<string | null> {
  const condition = etag === null ? { 'if-none-match': '*' } : { 'if-match': etag };
  try {
    return (await request(path, { ...options, headers: { ...options.headers, ...condition } })).headers.get('etag');
  } catch (error) {
    if (!isPaxmeshError(error, 'precondition-failed')) throw error;
    const why = etag === null ? 'a key with this name already exists' : 'the key has changed since you read it';
    throw new Conflict(`nothing was written, because ${why}`);
  }
}

/** A key keeps its type, unless the user has asked to save it as text. Throws InvalidJson and Conflict. */
async function save(key: string, base: Version, text: string, { submitter }: SubmitEvent): Promise<Version> {
  const isText = submitter?.getAttribute('name') === 'as-text';
  const kept = base.type === JSON_TYPE ? null : base.type;
  const type = kept ?? (!isText && isJson(text, base.type === JSON_TYPE) ? JSON_TYPE : TEXT_TYPE);
  const headers = { 'content-type': type };
  return {
    ...base,
    text,
    type,
    etag: await change(`${pathOf(key)}&keepTtl=true`, base, { method: 'PUT', text, headers }),
  };
}

const savedAs = ({ type }: Version): string => (type === JSON_TYPE ? 'Saved' : 'Saved as text');

export function NewKey({
  folder,
  task,
  open,
}: {
  readonly folder: string;
  readonly task: Task;
  readonly open: (key: string) => void;
}) {
  const name = useSignal(folder);
  const text = useSignal('');
  const submit = (event: SubmitEvent): void => {
    event.preventDefault();
    const { value: key } = name;
    const form = event.currentTarget as HTMLFormElement;
    void task.run(async () => {
      const saved = await save(key, ABSENT, text.value, event);
      task.place.value = key;
      if (form.isConnected) open(key);
      return savedAs(saved);
    });
  };
  return (
    <form onSubmit={submit}>
      <label class="field">
        Name
        <input
          value={name.value}
          placeholder="flags/beta"
          required
          onInput={(event) => (name.value = event.currentTarget.value)}
        />
      </label>
      <ValueField text={text.value} isReadOnly={task.isRunning.value} onInput={(typed) => (text.value = typed)} />
      <div class="row">
        <SaveButtons task={task} place="" />
        {task.outcome.value?.error instanceof Conflict && (
          <button type="button" onClick={() => open(name.value)}>
            Show the current value
          </button>
        )}
      </div>
      <Outcome task={task} />
    </form>
  );
}

export function ExistingKey({ name, task }: { readonly name: string; readonly task: Task }) {
  const stored = usePolled(EVERY_MS, () => readKey(name));
  /** What the user has typed, and over which version. */
  const edit = useSignal<{ readonly base: Version; readonly text: string } | null>(null);
  const { value: current } = stored.value;
  if (current === null) return <Outdated source={stored} />;
  const { base, text } = edit.value ?? { base: current, text: current.text };
  const { type, etag, endsAt } = base;
  const mayEdit = mayWrite.value && type !== null;
  const write = (work: () => Promise<Version>) =>
    task.run(async () => {
      const written = await work();
      stored.refresh(written);
      edit.value = null;
      return written === ABSENT ? 'Deleted' : savedAs(written);
    }, name);
  const submit = (event: SubmitEvent): void => {
    event.preventDefault();
    void write(() => save(name, base, text, event));
  };
  const remove = () => write(() => change(pathOf(name), base, { method: 'DELETE' }).then(() => ABSENT));
  const discard = (): void => {
    edit.value = null;
    task.outcome.value = null;
  };
  return (
    <>
      <form class={stored.isCurrent.value ? '' : 'stale'} onSubmit={submit}>
        {etag === null ? (
          <p class="muted">This key does not exist.</p>
        ) : (
          <>
            <ValueField
              text={text}
              isReadOnly={!mayEdit || task.isRunning.value}
              onInput={(typed) => (edit.value = { base, text: typed })}
            />
            <p class="muted small">
              {type ?? 'Shown by the command paxmesh kv get'}, written at {etag.replaceAll('"', '')}
              {endsAt !== undefined && `, expires at ${new Date(endsAt).toLocaleString()}`}
            </p>
          </>
        )}
        {etag !== current.etag && (
          <p class="advice">
            This key was {current === ABSENT ? 'deleted' : 'changed'} after you began to edit it.{' '}
            <button type="button" class="link" onClick={discard}>
              {current === ABSENT ? 'Discard your text' : 'Show the current value'}
            </button>
          </p>
        )}
        {mayEdit && (
          <div class="row">
            <SaveButtons task={task} place={name} />
            <Confirm label="Delete" confirm="Delete it" isDisabled={task.isRunning.value} onConfirm={remove} />
          </div>
        )}
      </form>
      <Outcome task={task} place={name} />
      <Outdated source={stored} />
    </>
  );
}

interface ValueFieldProps {
  readonly text: string;
  readonly isReadOnly: boolean;
  readonly onInput: (text: string) => void;
}

function ValueField({ text, isReadOnly, onInput }: ValueFieldProps) {
  return (
    <label class="field">
      Value, as JSON or text
      <textarea
        readOnly={isReadOnly}
        spellcheck={false}
        value={text}
        onInput={(event) => onInput(event.currentTarget.value)}
      />
    </label>
  );
}

function SaveButtons({ task, place }: { readonly task: Task; readonly place: string }) {
  return (
    <>
      <button type="submit" class="primary" disabled={task.isRunning.value}>
        Save
      </button>
      {task.place.value === place && task.outcome.value?.error instanceof InvalidJson && (
        <button type="submit" name="as-text">
          Save as text
        </button>
      )}
    </>
  );
}
