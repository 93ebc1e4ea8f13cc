// Reads one folder of keys in pages. A folder inside it is one entry however many keys it holds, because the next page begins
// after its last key.
import { writeJson } from '@paxmesh/client/stringify-json.js';
import { shortened } from '../format.js';
import { getValues, inGroup } from '../server.js';

export type Encoding = 'json' | 'utf8' | 'base64';

export type Entry =
  | {
      readonly kind: 'folder';
      readonly path: string;
      readonly name: string;
      /** How many keys are in it, as far as they were read. */
      keys: number;
      hasMore: boolean;
    }
  | {
      readonly kind: 'key';
      readonly path: string;
      readonly name: string;
      readonly preview: string;
      readonly expiresInMs: number | undefined;
    };

export interface Page {
  readonly entries: readonly Entry[];
  readonly hasMore: boolean;
}

interface Answer {
  readonly items: readonly {
    readonly key: string;
    readonly encoding: Encoding;
    readonly value: unknown;
    readonly expiresInMs?: number;
  }[];
  readonly next: string | null;
}

const PAGE = 200;
const PREVIEW_CHARS = 120;
/** A page with large values ends early, because the API sends all of them. */
const CHARS_MAX = 1_000_000;
/** Sorts after every key in a folder. */
const LAST = '\u{10ffff}';

/** `beginning`: how the names in the folder must begin. */
export async function readFolder(folder: string, beginning: string, pages: number): Promise<Page> {
  const entries: Entry[] = [];
  let after: string | null = null;
  let chars = 0;
  do {
    const query: URLSearchParams = new URLSearchParams({
      prefix: folder + beginning,
      limit: String(PAGE),
      read: 'local',
      ...(after === null ? {} : { after }),
    });
    const { items, next } = await getValues<Answer>(inGroup(`/kv?${query}`));
    after = next;
    for (const { key, encoding, value, expiresInMs } of items) {
      const last = entries.at(-1);
      if (last?.kind === 'folder' && key.startsWith(last.path)) {
        last.keys += 1;
        continue;
      }
      const rest = key.slice(folder.length);
      const slash = rest.indexOf('/');
      if (slash === -1) {
        const text = encoding === 'json' ? String(writeJson(value)) : String(value);
        chars += text.length;
        entries.push({ kind: 'key', path: key, name: rest, preview: shortened(text, PREVIEW_CHARS), expiresInMs });
      } else {
        const name = rest.slice(0, slash + 1);
        entries.push({ kind: 'folder', path: folder + name, name, keys: 1, hasMore: false });
      }
    }
    const last = entries.at(-1);
    if (after !== null && last?.kind === 'folder' && after.startsWith(last.path)) {
      last.hasMore = true;
      after = last.path + LAST;
    }
  } while (after !== null && entries.length < pages * PAGE && chars < pages * CHARS_MAX);
  return { entries, hasMore: after !== null };
}
