// The secret of nodes that have no other one. All nodes of a user find it in the user's home. It opens all of that user's clusters,
// so it must not be in a store, which people copy and pass on.

import { generateKeySync } from 'node:crypto';
import * as fs from 'node:fs';
import * as os from 'node:os';
import { join } from 'node:path';
import { homeOfUser, readPrivate, userId } from '../../packages/client/src/user-files.js';

const FILE = '.paxmesh-secret';

/** Returns 32 random bytes in hex. */
export function newSecret(): string {
  return generateKeySync('hmac', { length: 256 }).export().toString('hex');
}

/**
 * Returns the secret that this user's nodes share, or null if the user has no home that can keep one. `store` is the directory of
 * the store, or null. Earlier releases have put a copy there, which is moved to the home, or stays in use if there's none.
 */
export function localSecret(store: string | null = null, home = homeOfUser(os)): string | null {
  const copy = store === null ? null : readSecret(join(store, FILE));
  const secret = home === null ? null : keepSecret(join(home, FILE), copy ?? newSecret());
  if (secret === null) return copy;
  removeSecretCopy(store, home);
  return secret;
}

/** Deletes the copy that earlier releases have put into a store, unless the store is this user's home, or might be another's. */
export function removeSecretCopy(store: string | null, home = homeOfUser(os)): void {
  if (store === null || !fs.existsSync(join(store, FILE))) return;
  if (userId() !== undefined && fs.lstatSync(join(store, FILE)).uid !== userId()) return;
  if (home !== null && fs.existsSync(home) && fs.realpathSync.native(home) === fs.realpathSync.native(store)) return;
  fs.rmSync(join(store, FILE), { force: true });
}

/** Returns the secret in a file, and saves this one if there is none. Null if the directory cannot keep a secret. */
export function keepSecret(path: string, secret: string): string | null {
  const found = readSecret(path);
  if (found !== null) return found;
  const draft = `${path}-${newSecret()}`;
  try {
    try {
      fs.writeFileSync(draft, secret, { mode: 0o600, flag: 'wx', flush: true });
      // Other nodes start at the same time, so the file must appear with its contents. The first one wins.
      fs.linkSync(draft, path);
    } finally {
      fs.rmSync(draft, { force: true });
    }
  } catch {
    // `readSecret` tells whether there is one now.
  }
  return readSecret(path);
}

/** Returns null if there is no secret, or one that others could have read or written. */
export function readSecret(path: string): string | null {
  const secret = readPrivate(fs, path);
  return secret !== null && /^[0-9a-f]{64}$/.test(secret) ? secret : null;
}
