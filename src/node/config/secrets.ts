// Reads the cluster secret and the tokens. They're never altered, because other nodes and clients might have got the same text, so one
// that looks like a mistake is refused.
import { createHash } from 'node:crypto';
import type { Token, TokenRole } from '../../http/access.js';
import { ConfigError, list } from './parsers.js';

const CREATE = 'create one with: openssl rand -hex 32';
const QUOTES = 'has quotes, which only some programs remove from an env file';
const DOUBTS: readonly (readonly [RegExp, string])[] = [
  [/^["'“‘].*["'”’]$|^["“]|["”]$/s, QUOTES],
  [/^(\$[A-Z_]+|\$[({].*[)}]|%\w+%|`.*`)$/s, 'is a variable or a command that no shell has replaced'],
  [/[\p{Cc}\p{Cf}]/u, 'contains a line end or an invisible character'],
  [/\s#/, 'ends with a comment'],
];

function doubtAbout(secret: string): string | undefined {
  return DOUBTS.find(([pattern]) => pattern.test(secret))?.[1];
}

/** Two while the secret is being replaced, so that nodes with the old and the new one accept each other. */
export function readSecrets(text: string | undefined, charsMin: number): readonly string[] {
  const secrets = list(text);
  if (secrets.length > 2 || secrets.includes('')) {
    throw new ConfigError(
      'PAXMESH_CLUSTER_SECRET must be one secret, or two separated by a comma while you replace it',
    );
  }
  // The old secret isn't checked, or a doubtful one could never be replaced.
  const doubt = doubtAbout(secrets[0] ?? '');
  if (doubt !== undefined) {
    throw new ConfigError(
      `PAXMESH_CLUSTER_SECRET ${doubt}; correct it, or if a cluster already uses it, replace it by setting NEW,OLD, and ${CREATE}`,
    );
  }
  for (const secret of secrets) checkLength('PAXMESH_CLUSTER_SECRET', secret, charsMin);
  return secrets;
}

function checkLength(what: string, secret: string, charsMin: number): void {
  if (secret.length >= charsMin) return;
  throw new ConfigError(
    `${what} must have at least ${charsMin} characters, because others can reach this node; ${CREATE}`,
  );
}

export function readTokens(text: string | undefined, charsMin: number): readonly Token[] {
  const entries = list(text?.replace(/,?\s*\n\s*/g, ','));
  const tokens = entries.map((entry) => {
    const [, name, role, token] = /^([^:]+):(read|write|admin):([\x21-\x7e]+)$/.exec(entry) ?? [];
    if (name === undefined || token === undefined) {
      throw new ConfigError(
        'PAXMESH_TOKENS must be name:role:token entries separated by commas; roles are admin, write and read',
      );
    }
    const doubt = /;[^:]+:(read|write|admin):/.test(token)
      ? 'contains another entry, which must follow a comma'
      : (doubtAbout(token) ?? (/^["'“‘]/.test(name) ? QUOTES : undefined));
    if (doubt !== undefined) {
      throw new ConfigError(
        `PAXMESH_TOKENS: the token ${name} ${doubt}; correct it, or give its clients a new one, and ${CREATE}`,
      );
    }
    checkLength(`PAXMESH_TOKENS: the token ${name}`, token, charsMin);
    return { name, role: role as TokenRole, digest: createHash('sha256').update(token).digest() };
  });
  // A name has two tokens while one is being replaced.
  const roles = new Map(tokens.map(({ name, role }) => [name, role]));
  const mixed = tokens.find(({ name, role }) => roles.get(name) !== role);
  if (mixed !== undefined) throw new ConfigError(`PAXMESH_TOKENS: the tokens of ${mixed.name} must have the same role`);
  if (new Set(tokens.map(({ digest }) => digest.toString('hex'))).size < tokens.length) {
    throw new ConfigError('PAXMESH_TOKENS: two entries have the same token');
  }
  return tokens;
}
