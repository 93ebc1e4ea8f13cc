// Processes of a pool prove the cluster secret to each other, in their claims and at the start of each connection.
import { createHmac, randomUUID, timingSafeEqual } from 'node:crypto';
import type { Holder } from '../../store/redis/claims.js';

/** Has the challenge in a request for `/livez`, and the answer in its response. */
export const PROOF_HEADER = 'paxmesh-pool-proof';

/** Addresses are reused, so a proof is only valid for one process at one address. */
export type ProcessAddress = Pick<Holder, 'process' | 'url'>;

export interface Challenge {
  readonly header: string;
  isAnsweredBy(header: unknown): boolean;
}

export class Proofs {
  readonly #keys: readonly Uint8Array[];

  /** `secrets`: the results of stretchSecret. Without one, a proof only detects mistakes. */
  constructor(secrets: readonly Buffer[]) {
    this.#keys = secrets.length === 0 ? [new Uint8Array()] : secrets;
  }

  /** Returns an HMAC-SHA256 for each secret, because a process has two while the secret is replaced. */
  sign(words: readonly unknown[]): string {
    const text = JSON.stringify(['paxmesh pool', ...words]);
    return this.#keys.map((key) => createHmac('sha256', key).update(text).digest('base64url')).join('.');
  }

  isSigned(words: readonly unknown[], proof: string): boolean {
    const partsOf = (text: string) => text.split('.', 2).map((part) => Buffer.from(part));
    return partsOf(this.sign(words)).some((own) =>
      partsOf(proof).some((given) => given.length === own.length && timingSafeEqual(given, own)),
    );
  }

  /**
   * As in the mesh, the connecting side proves the secret first, so that an arbitrary client gets no HMAC to guess secrets
   * against.
   */
  challenge({ process, url }: ProcessAddress): Challenge {
    const nonce = randomUUID();
    return {
      header: `${nonce} ${this.sign(['challenge', process, url, nonce])}`,
      isAnsweredBy: (header) => this.isSigned(['answer', process, url, nonce], String(header)),
    };
  }

  /** Returns null unless the challenge is meant for this process, and proves a secret. */
  answer({ process, url }: ProcessAddress, header: string): string | null {
    const [nonce, proof = ''] = header.split(' ', 2);
    if (!this.isSigned(['challenge', process, url, nonce], proof)) return null;
    return this.sign(['answer', process, url, nonce]);
  }
}
