// Requests of `paxmesh dev` to its nodes.
import { messageOf } from '../../base/message-of.js';

const ANSWER_MS = 1000;

export interface Master {
  readonly node: string | null;
  /** The instance that began the tenure, or ended it. */
  readonly version: number;
}

interface Answer {
  readonly ok: boolean;
  readonly json: Record<string, unknown>;
}

async function ask(url: string, token: string | null = null): Promise<Answer> {
  const headers: Record<string, string> = token === null ? {} : { authorization: `Bearer ${token}` };
  const answer = await fetch(url, { headers, signal: AbortSignal.timeout(ANSWER_MS) });
  return { ok: answer.ok, json: (await answer.json()) as Record<string, unknown> };
}

export async function isReady(url: string): Promise<boolean> {
  return (await whyUnready(url)) === null;
}

/** Returns whether the process responds at all, in time. */
export function isAnswering(url: string): Promise<boolean> {
  return fetch(`${url}/livez`, { method: 'HEAD', signal: AbortSignal.timeout(ANSWER_MS) }).then(
    () => true,
    () => false,
  );
}

/** Returns null when the node is ready. */
export async function whyUnready(url: string, token: string | null = null): Promise<string | null> {
  try {
    const { ok, json } = await ask(`${url}/readyz`, token);
    return ok ? null : String(json['detail']);
  } catch (error) {
    return `no answer (${messageOf(error)})`;
  }
}

/** Returns the master of group `main`, or null when this node knows none. */
export async function masterAt(url: string, token: string | null): Promise<Master | null> {
  try {
    const { node, version } = (await ask(`${url}/v1/groups/main/master`, token)).json;
    return typeof node === 'string' && typeof version === 'number' ? { node, version } : null;
  } catch {
    return null;
  }
}
