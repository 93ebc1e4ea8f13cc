// Advice for operators about errors of Redis or of the connection to it.
import type { RedisAddress } from './address.js';

type Remedy = string | ((address: RedisAddress, match: RegExpExecArray, keys: string) => string);

const START =
  'start it, or correct PAXMESH_STORE; if it stops again, look in its log for the reason, such as a full disk';

/** The first one that matches counts. */
const REMEDIES: readonly (readonly [RegExp, Remedy])[] = [
  [
    /\b(WRONGPASS|NOAUTH)\b/,
    'correct the user and the password in PAXMESH_STORE, or create the user again: Redis forgets it at a restart without ACL SAVE',
  ],
  [/run the '([^']+)' command|can't run this command[^(]*\((\w+)\)/, missingRight],
  [/NOPERM|access.*keys/i, ({ user }, _match, keys) => `run ACL SETUSER ${user} '~${keys}'`],
  [/\bDENIED\b/, 'it is in protected mode, which refuses other machines: set a password there and in PAXMESH_STORE'],
  [/\b(MOVED|CLUSTERDOWN)\b/, 'wait until its cluster has a master with all slots, which CLUSTER INFO shows'],
  [/\bLOADING\b/, 'wait until it has read its append-only file'],
  [/\bMISCONF\b/, "add space to the disk of its append-only file, without deleting Redis's files"],
  [/\bOOM\b/, 'raise its maxmemory (CONFIG SET maxmemory, and in redis.conf)'],
  [/DB index is out of range/, ({ database }) => `it has no database ${database}: correct PAXMESH_STORE`],
  [
    /certificate required|alert number 116/,
    'it requires a client certificate: add ?cert=FILE&key=FILE to PAXMESH_STORE',
  ],
  [
    /self-signed|verify the first|issuer certificate/,
    'add ?ca=FILE to PAXMESH_STORE, its certificate authority as PEM',
  ],
  [
    /ETIMEDOUT|packet length|wrong version/,
    ({ pemFiles }) =>
      pemFiles === null
        ? 'check its address and the firewall'
        : 'it does not answer with TLS: if this port has none, write redis:// in PAXMESH_STORE',
  ],
  [
    /ECONNRESET|EPIPE|Connection is closed/,
    ({ pemFiles }) => {
      if (pemFiles === null)
        return 'its log says why, such as a full disk; if this port expects TLS, write rediss:// in PAXMESH_STORE';
      if (pemFiles.has('cert')) return 'it closed the connection: its log says why';
      return 'it closed the connection: if it requires a client certificate, add ?cert=FILE&key=FILE to PAXMESH_STORE';
    },
  ],
  [/no answer within/, 'it accepts connections but does not answer: check its log and its disk'],
  [/\bWRONGTYPE\b/, (_address, _match, keys) => `check that no other program writes to the keys ${keys}`],
  // Only a running server answers with a code in capital letters.
  [/: [A-Z]{3,} /, 'its log may say more'],
];

function missingRight({ user }: RedisAddress, [, direct, scripted = '']: RegExpExecArray): string {
  const right = direct ?? scripted.toLowerCase();
  return `run ACL SETUSER ${user} +${right}; docs/operations/redis.md lists all rights that a node needs`;
}

/** Returns advice for this error message. `keys` is the pattern that matches all keys of the node. */
export function remedyFor(error: string, address: RedisAddress, keys: string): string {
  for (const [pattern, remedy] of REMEDIES) {
    const match = pattern.exec(error);
    if (match !== null) return typeof remedy === 'string' ? remedy : remedy(address, match, keys);
  }
  return START;
}

/** Returns the advice to delete a node's keys. As it's given, the command only says what it would delete. */
export function wipeAdvice(node: string): string {
  return `delete its keys with paxmesh wipe --node ${node}`;
}
