// Paths of members in shared objects: names joined by `/`, as in JSON Pointer. `seats/A1` is the member A1 of seats.
export type Path = string;

const ESCAPED: Readonly<Record<string, string>> = { '~': '~0', '/': '~1' };
const EMPTY = '~2';
const PATH = /^(?:~2|(?:[^~/]|~[01])+)(?:\/(?:~2|(?:[^~/]|~[01])+))*$/;

export function memberPath(parent: Path, name: string): Path {
  const part = name === '' ? EMPTY : /[~/]/.test(name) ? name.replace(/[~/]/g, (sign) => ESCAPED[sign] ?? '') : name;
  return parent === '' ? part : `${parent}/${part}`;
}

/** Returns whether `memberPath` can return this path. A member has only one, because checksums include it. */
export function isPath(path: unknown): path is Path {
  return typeof path === 'string' && PATH.test(path);
}

/** Returns the path for the names in an object. */
export function namesPath(path: Path): Path {
  return `${path}/`;
}

/** Returns the path for everything in an object. */
export function allPath(path: Path): Path {
  return `${path}//`;
}

export function namesIn(path: Path): string[] {
  const parts = path.split('/');
  if (!path.includes('~')) return parts;
  return parts.map((part) => (part === EMPTY ? '' : part.replaceAll('~1', '/').replaceAll('~0', '~')));
}

export function parentOf(path: Path): Path {
  return path.slice(0, Math.max(0, path.lastIndexOf('/')));
}

/** Returns what functions may have read that this path belongs to. */
export function readsOf(path: Path): readonly Path[] {
  const reads = [path];
  for (let outer = path; outer !== ''; outer = parentOf(outer)) reads.push(allPath(outer));
  return reads;
}

/** Returns whether a changed path is among those that were read. */
export function wasRead(path: Path, reads: ReadonlySet<Path>): boolean {
  return readsOf(path).some((each) => reads.has(each));
}
