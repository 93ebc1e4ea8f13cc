// Checks that a store belongs to the configured cluster. Nodes of several clusters can reach the same Redis, and taking over the
// store of another cluster would mix two logs.
import { scrypt } from 'node:crypto';
import { promisify } from 'node:util';

/** What the settings of a node say about its cluster. */
export interface ClusterIdentity {
  /** The cluster secret, or two while it is replaced; empty without one. */
  readonly secrets: readonly string[];
  /** Addresses of this node, its members and its seeds. */
  readonly addresses: readonly string[];
}

/** A ClusterIdentity in its stored form. A field is null or empty if it's unknown. */
export interface StoredIdentity {
  /** The hashes of the secrets, separated by spaces. */
  readonly secret: string | null;
  /** The addresses, separated by spaces. */
  readonly addresses: string | null;
}

const stretch = promisify<string, string, number, Buffer>(scrypt);
const PROOF_BYTES = 16;

/** Hashes the secrets with scrypt, so that they're hard to guess even with access to the store. */
export async function storedIdentity({ secrets, addresses }: ClusterIdentity): Promise<StoredIdentity> {
  const proofs = await Promise.all(secrets.map((secret) => stretch(secret, 'paxmesh store', PROOF_BYTES)));
  return {
    secret: proofs.map((proof) => proof.toString('hex')).join(' '),
    addresses: [...new Set(addresses)].join(' '),
  };
}

/**
 * Returns the field in which the store differs, and how, or null when it belongs to this cluster. One common address and one
 * common secret are enough, because nodes move and secrets are replaced.
 */
export function differenceFrom(stored: StoredIdentity, own: StoredIdentity): [keyof StoredIdentity, string] | null {
  if (own.secret && isOther(stored.secret, own.secret)) return ['secret', 'it has a different cluster secret'];
  if (!isOther(stored.addresses, own.addresses)) return null;
  return ['addresses', `its members were ${stored.addresses?.replaceAll(' ', ', ')}`];
}

function isOther(stored: string | null, own: string | null): boolean {
  return Boolean(stored) && !stored?.split(' ').some((each) => own?.split(' ').includes(each));
}
