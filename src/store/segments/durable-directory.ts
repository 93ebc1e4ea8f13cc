// Creates directories that survive a power cut: a name is only on the disk once its parent directory was synced.
import fs from 'node:fs';
import { mkdir, open, stat } from 'node:fs/promises';
import { dirname } from 'node:path';

/** Takes a file descriptor, because Yarn's patched `FileHandle` has no `sync`. */
export function sync(fd: number): Promise<void> {
  return new Promise((resolve, reject) => {
    fs.fsync(fd, (error) => (error === null ? resolve() : reject(error)));
  });
}

/**
 * Makes the directory, and its parents where they are missing. `mkdir` with `recursive` would try again forever where a
 * parent exists and yet nothing can be made in it, such as under /proc. Throws if `within` is missing, instead of making it.
 */
export async function makeDurableDirectory(directory: string, within?: string): Promise<void> {
  if (directory === within) return void (await stat(directory));
  try {
    await mkdir(directory);
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === 'EEXIST' && (await stat(directory)).isDirectory()) return;
    if (code !== 'ENOENT' || dirname(directory) === directory) throw error;
    await makeDurableDirectory(dirname(directory), within);
    await mkdir(directory).catch((failure: NodeJS.ErrnoException) => {
      // Another process has been faster.
      if (failure.code !== 'EEXIST') throw failure;
    });
  }
  await syncDirectory(dirname(directory));
}

/** Resolves when names that were created or removed in this directory survive a loss of power. */
export async function syncDirectory(directory: string): Promise<void> {
  // Windows refuses to sync a directory.
  if (process.platform === 'win32') return;
  const handle = await open(directory, 'r');
  try {
    await sync(handle.fd);
  } finally {
    await handle.close();
  }
}
