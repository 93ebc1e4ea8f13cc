// Files that only this user can read. Nodes keep credentials in them, and clients on the same machine find them there.

/** The parts of node:fs and node:os that are needed. They're passed in, because other platforms can't import them. */
export interface FileSystem {
  lstatSync(path: string, options: { readonly throwIfNoEntry: false }): Owned | undefined;
  readFileSync(path: string, encoding: 'utf8'): string;
}

export interface OperatingSystem {
  userInfo(): { readonly homedir: string };
  tmpdir(): string;
}

interface Owned {
  readonly uid: number;
  readonly mode: number;
}

const { process } = globalThis as { readonly process?: { geteuid?(): number } };
const OTHERS = 0o077;

/** Returns undefined on Windows, where a user's home and temporary directory are private. */
export function userId(): number | undefined {
  return process?.geteuid?.();
}

/** Returns null for a user without a name, as in a container. It ignores $HOME, which can be a directory that others can write. */
export function homeOfUser(os: OperatingSystem): string | null {
  try {
    return os.userInfo().homedir || null;
  } catch {
    return null;
  }
}

export function isPrivate({ uid, mode }: Owned): boolean {
  const own = userId();
  return own === undefined || (uid === own && (mode & OTHERS) === 0);
}

/** Returns null if this user can't read the file, or if others could have read or written it. */
export function readPrivate(fs: FileSystem, path: string): string | null {
  try {
    const found = fs.lstatSync(path, { throwIfNoEntry: false });
    return found !== undefined && isPrivate(found) ? fs.readFileSync(path, 'utf8') : null;
  } catch {
    return null;
  }
}
