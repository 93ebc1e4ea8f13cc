// What /readyz and /metrics show to whom. They need no token, but groups, streams and consumers can have the names of tenants.
// Everything is hidden unless it's listed here, so a new check or metric can't leak a name.
import { type ErrorCode, PaxmeshError } from '../engine/errors.js';
import type { ReadyCheck } from '../engine/views.js';

export interface Viewer {
  /** The only group that it can see. Null: all. */
  readonly group: string | null;
  /** Whether it can see the names in that group, such as those of streams and consumers. */
  readonly seesNames: boolean;
}

export const SEES_ALL: Viewer = { group: null, seesNames: true };
/** The sender of a request without a token, in a cluster with tokens. */
export const ANONYMOUS: Viewer = { group: 'main', seesNames: false };

/** The labels of metrics whose values don't come from clients. */
export const PUBLIC_LABELS: ReadonlySet<string> = new Set([
  'group',
  'method',
  'node',
  'note',
  'peer',
  'phase',
  'route',
  'status',
]);

/** The first parts of the names of checks that everybody can see. */
const PUBLIC_SUBJECTS: readonly string[] = ['main', 'peer', 'pool', 'process'];
/** The kinds of checks whose details only name nodes. Others can name any group, as that of a full store does. */
const PUBLIC_KINDS: readonly string[] = ['accepting', 'certificate', 'level', 'member', 'memory', 'quorum'];
/** Replaces the name of a hidden group. No group can have this name. */
const HIDDEN_GROUP = '*';

/** Messages that name nothing. They replace the other details. */
const REASONS: Partial<Record<ErrorCode, string>> = {
  'catching-up': 'this server is starting, or still fetching data from the others',
  draining: 'this server is shutting down',
  fenced: 'another process has taken over the store of this server; stop one of them',
  halted: 'the data of this server cannot be used; its log says why',
  'needs-readmission': 'this server has lost its data; run paxmesh members readmit with its id',
  'no-quorum': 'too few servers of the cluster are reachable; start those that are down',
  'not-a-member': 'this server is not a member of the cluster; run paxmesh members add with its id',
  'state-full': 'the memory for the state is nearly full; delete some data, or give all servers more memory',
  'store-unavailable': 'the store of this server is nearly full, or cannot be used; its log says why',
};

export interface Readiness {
  readonly checks: readonly ReadyCheck[];
  /** The check that makes this node or process unready. */
  readonly failed: ReadyCheck | undefined;
}

/** Returns the body of /readyz, or its error. */
export function readyAnswer({ checks: all, failed }: Readiness, viewer: Viewer) {
  // The same check of several hidden groups only appears once, so that they can't be counted.
  const shown = all.map((check) => shownCheck(check, viewer));
  const checks = [...new Map(shown.map((check) => [JSON.stringify(check), check])).values()];
  if (failed === undefined) return { ready: true, checks } as const;
  const { name, code, detail } = shownCheck(failed, viewer);
  // Probes expect 503, whatever the status of the code is elsewhere.
  const extras = { details: { ready: false, checks }, status: 503 };
  return new PaxmeshError(code ?? 'catching-up', `${name}: ${detail}`, extras);
}

export function shownCheck(check: ReadyCheck, { group }: Viewer): ReadyCheck {
  if (group === null) return check;
  const { name, ok, code } = check;
  const [subject = '', kind = ''] = name.split('/');
  const isVisible = subject === group || PUBLIC_SUBJECTS.includes(subject);
  if (isVisible && PUBLIC_KINDS.includes(kind)) return check;
  const detail = ok && code === null ? 'ok' : publicReason(code);
  return { name: isVisible ? name : `${HIDDEN_GROUP}/${kind}`, ok, code, detail };
}

export function publicReason(code: ErrorCode | null): string {
  return (code && REASONS[code]) ?? 'the log of this server says why';
}
