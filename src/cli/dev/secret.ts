import { join } from 'node:path';
import { keepSecret, localSecret, newSecret, readSecret } from '../../node/local-secret.js';

export const SECRET_FILE = 'dev-secret';

/**
 * Returns the secret to hand to the nodes, or null if they find one in the home, where nodes that the user adds find it too. It's
 * saved with the data, because a store in Redis refuses a node with another secret.
 */
export function devSecret(data: string): string | null {
  const path = join(data, SECRET_FILE);
  if (readSecret(path) === null && localSecret() !== null) return null;
  const created = newSecret();
  return keepSecret(path, created) ?? created;
}
