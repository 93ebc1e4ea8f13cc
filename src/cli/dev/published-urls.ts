// Saves the addresses of a running `paxmesh dev` next to its data, where other commands look for them.
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { DEFAULT_DATA } from '../../node/config/default-data.js';

export const URLS_FILE = 'urls';

const fileOf = (data: string): string => join(data, URLS_FILE);

export function publishUrls(data: string, urls: readonly string[]): void {
  writeFileSync(fileOf(data), `${urls.join(',')}\n`);
}

export function withdrawUrls(data: string): void {
  rmSync(fileOf(data), { force: true });
}

/** Returns the addresses, separated by commas, or null if no cluster was started in this directory. */
export function publishedUrls(): string | null {
  try {
    return readFileSync(fileOf(DEFAULT_DATA), 'utf8').trim();
  } catch {
    return null;
  }
}
