// Refuses a store that this build can't read completely, before anything is written to it, and says how to continue.
import { shellWord } from '../base/shell-word.js';
import type { NodeId } from '../core/ids.js';
import type { Membership } from '../core/membership.js';
import { StoreUnusable } from '../engine/errors.js';
import { type LogStore, protocolIn } from '../engine/log-store.js';
import { MEMBERSHIP_VARIABLE } from '../engine/offline/new-cluster.js';
import { FEATURES } from '../features/index.js';
import { formatsOf } from '../migrations/store-formats.js';
import { ProtocolTooNew } from '../state/format/protocol.js';
import { MAIN } from '../state/system/groups.js';
import { directoryOf, type StoreCheck } from '../store/open-store.js';

export interface CheckedApp {
  /** The names of its machines from `defineMachine`. */
  readonly defined: readonly string[];
  /** The module with all its machines, or null if it has none. */
  readonly file: string | null;
}

/** `stores` has the address of the store of `node`, and in a pool those of the other nodes. */
export function storeCheck(node: NodeId, stores: ReadonlyMap<NodeId, string>, app?: CheckedApp): StoreCheck {
  return async (store, label) => {
    const formats = await formatsOf(store, FEATURES).catch((cause: unknown) => {
      throw cause instanceof ProtocolTooNew ? new StoreUnusable(cause.message, { cause }) : cause;
    });
    if (formats.refusal !== null) throw new StoreUnusable(`${label} ${formats.refusal}`);
    const unconverted = app?.defined.filter((name) => formats.replayed.has(name)) ?? [];
    if (formats.isCurrent && unconverted.length === 0) return;
    const problem = formats.isCurrent
      ? `has the state of ${unconverted.length === 1 ? 'machine' : 'machines'} ${new Intl.ListFormat('en-GB').format(unconverted)} in protocol 1, and not in rows`
      : 'has the format before protocol 1';
    const hasSwitched = protocolIn(await store.variables(MAIN)) > 1;
    const finish = hasSwitched
      ? 'run the previous release until paxmesh status no longer says "converted to rows", or '
      : '';
    const command = convertCommand(node, stores, await membersIn(store), app?.file ?? null);
    throw new StoreUnusable(
      `${label} ${problem}; ${finish}stop all nodes, convert the cluster once, for one node only, and start that node with the new store and the others with empty ones: ${command}`,
    );
  };
}

/** Includes those that don't vote in `main`, because they can vote in other groups. */
async function membersIn(store: LogStore): Promise<readonly NodeId[]> {
  const membership = (await store.variables(MAIN)).get(MEMBERSHIP_VARIABLE);
  return membership === undefined ? [] : (JSON.parse(membership) as Membership).members.map(({ id }) => id);
}

/** Capital letters mark what only the operator knows: passwords, and where the stores of other nodes are. */
function convertCommand(
  node: NodeId,
  stores: ReadonlyMap<NodeId, string>,
  members: readonly NodeId[],
  machines: string | null,
): string {
  const directory = directoryOf(stores.get(node) ?? '');
  const sourceOf = (id: NodeId): string => {
    const address = stores.get(id);
    const name = id.toUpperCase().replaceAll('-', '_');
    if (directory !== null) return id === node ? `embedded:${directory}` : `embedded:DIRECTORY_OF_${name}`;
    return `${id}=${address === undefined ? `REDIS_URL_OF_${name}` : shownUrl(address).href}`;
  };
  const target =
    directory === null ? Array.from(stores.values(), renamed).join(',') : `embedded:${directory}-converted`;
  const sources = Array.from(new Set([node, ...stores.keys(), ...members]), (id) => ['--from', sourceOf(id)]);
  const module = machines === null ? [] : ['--machines', machines];
  return ['paxmesh', 'convert', '--node', node, ...module, ...sources.flat(), '--store', target]
    .map(shellWord)
    .join(' ');
}

function shownUrl(address: string): URL {
  const url = new URL(address);
  // A password without a colon in front is parsed as the user name.
  if (url.password !== '') url.password = 'PASSWORD';
  else if (url.username !== '') url.username = 'PASSWORD';
  return url;
}

/** Returns the address of an empty store on the same Redis. */
function renamed(address: string): string {
  const url = shownUrl(address);
  url.searchParams.set('name', `${url.searchParams.get('name') ?? MAIN}-converted`);
  return url.href;
}
