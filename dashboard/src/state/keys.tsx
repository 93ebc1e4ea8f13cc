// Lists the keys of one folder beside the open one. Only the address says which key is open, so the two can't disagree.
import { useSignal } from '@preact/signals';
import { useEffect } from 'preact/hooks';
import { address, hrefTo, hrefWithin, replace } from '../address.js';
import { mayWrite } from '../cluster.js';
import { age, count } from '../format.js';
import { List, ShowMore } from '../list.js';
import { usePolled } from '../polled.js';
import { Search } from '../search.js';
import { useTask } from '../task.js';
import { ExistingKey, NewKey } from './key-editor.js';
import { type Entry, readFolder } from './key-folder.js';
import { NO_MATCH, prefix } from './named-list.js';
import { OpenPanel } from './open-panel.js';

const EVERY_MS = 1000;

const hrefOf = (folder: string): string => hrefTo(['state', 'keys', folder]);

/** Links name the folder and then the whole key. A typed address only has the key, such as `#state/keys/flags/beta`. */
export function Keys() {
  const [, , first = '', ...rest] = address.value;
  const path = [first, ...rest].join('/');
  const isTyped = first !== '' && !first.endsWith('/');
  const folder = isTyped ? path.slice(0, path.lastIndexOf('/') + 1) : first;
  const name = isTyped ? (path === folder ? '' : path) : rest.join('/');
  return <Folder key={folder} folder={folder} name={name} />;
}

/** `name`: the open key, or ''. */
function Folder({ folder, name }: { readonly folder: string; readonly name: string }) {
  const pages = useSignal(1);
  const page = usePolled(EVERY_MS, () => readFolder(folder, prefix.value, pages.value));
  const isAdding = useSignal(false);
  const task = useTask();
  useEffect(() => {
    if (name !== '') isAdding.value = false;
  }, [name]);
  const show = (key: string, isNew = false): void => {
    isAdding.value = isNew;
    replace('state', 'keys', folder, key);
  };
  const { entries = [], hasMore = false } = page.value.value ?? {};
  const empty = prefix.value !== '' ? NO_MATCH : folder === '' ? 'There are no keys yet.' : 'This folder is empty.';
  return (
    <div class="split">
      <section class="panel flush" aria-label="Keys">
        <header class="path">
          <Path folder={folder} />
          <Search text={prefix} />
          {mayWrite.value && (
            <button
              type="button"
              onClick={() => {
                task.outcome.value = null;
                show('', true);
              }}
            >
              New key
            </button>
          )}
        </header>
        <List
          source={page}
          count={entries.length}
          empty={empty}
          rest={hasMore ? <ShowMore onClick={() => (pages.value += 1)} /> : null}
        >
          <ul class="keys">
            {entries.map((entry) => (
              <li key={`${entry.kind} ${entry.path}`}>
                <Row entry={entry} folder={folder} isOpen={entry.path === name} />
              </li>
            ))}
          </ul>
        </List>
      </section>
      <OpenPanel name={name || (isAdding.value ? 'New key' : null)} onClose={() => show('')}>
        {name !== '' ? (
          <ExistingKey key={name} name={name} task={task} />
        ) : isAdding.value ? (
          <NewKey folder={folder} task={task} open={show} />
        ) : (
          <p class="muted">Open a key to see its whole value.</p>
        )}
      </OpenPanel>
    </div>
  );
}

function Row({ entry, folder, isOpen }: { readonly entry: Entry; readonly folder: string; readonly isOpen: boolean }) {
  if (entry.kind === 'folder') {
    return (
      <a href={hrefOf(entry.path)}>
        <b>{entry.name}</b>{' '}
        <span class="muted">
          {count(entry.keys)}
          {entry.hasMore && '+'}
        </span>
      </a>
    );
  }
  return (
    <a href={hrefWithin(['state', 'keys', folder, entry.path])} aria-current={isOpen ? 'true' : undefined}>
      <span>
        {entry.name === '' ? '/' : entry.name}{' '}
        {entry.expiresInMs !== undefined && <span class="muted">expires in {age(entry.expiresInMs)}</span>}
      </span>{' '}
      <code>{entry.preview}</code>
    </a>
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
