// Turns the groups in the stores of survivors into a new cluster of one node: see recover-group.ts. No other member
// may be running, so this first checks the stores' locks, Redis and the addresses of all members.
import { randomBytes } from 'node:crypto';
import { httpOrigin } from '../engine/http-origin.js';
import { type GroupWrites, type LogStore, type StoreWrite, WHOLE_STORE } from '../engine/log-store.js';
import { continueGroup } from '../engine/offline/continue-group.js';
import {
  copyGroup,
  type Gathered,
  gather,
  listedGroups,
  planGathering,
  type Source,
} from '../engine/offline/gather-groups.js';
import { founderPlacementWrites } from '../engine/offline/new-cluster.js';
import { NotRecoverable, planRecovery, type RecoveryOptions } from '../engine/offline/recover-group.js';
import { describeRange } from '../engine/ranges.js';
import { checkPool, recordCluster } from '../node/pool/new-record.js';
import { storeCheck } from '../node/store-check.js';
import { print, printBlock, printError } from '../node/terminal.js';
import { MAIN, nameOf } from '../state/system/groups.js';
import { createStore, isOriginal, type StoreCheck } from '../store/open-store.js';
import { type Command, CommandFailed, parse, UsageError } from './command.js';
import { checkStopped, reading, type StoreAddress, storesIn } from './stopped-stores.js';
import { readStoreSettings, STORE_OPTIONS, type StoreSettings } from './store-settings.js';

const INTERRUPTED = 'paxmesh recover has filled this store only in part; empty it, and run the command again';
const STILL_RUNNING = 'stop it first, or if it can still serve, add new members to it instead';
const KEEP_STORES = 'other stores might have the missing instances; keep them, and name all of them with --from';

interface Wanted extends StoreSettings {
  readonly url: string | null;
  readonly isCopy: boolean;
  /** The only group to recover, or null. */
  readonly group: string | null;
  /** The stores of the survivors, if the groups continue in an empty one. With `group`, they only fill holes. */
  readonly from: readonly StoreAddress[];
}

interface Plan {
  readonly groups: readonly Gathered[];
  /** Assigns the recovered groups to this node. It must be committed after the writes of `main`. */
  readonly placements: readonly StoreWrite[];
  /** The names of the cluster's groups that are in none of the stores. */
  readonly missing: readonly string[];
}

export const recover: Command = {
  usage: [''],
  description: `Turns one surviving node into a new cluster after a majority was permanently lost, or after the only
node lost part of its store. Values that this store lacks are gone. Without --yes-lose-data, it only
prints what it would do.

If groups are on some of the servers only, --from collects them from the stores of all survivors into an
empty one. With --group, only that group continues alone, and the rest of the cluster keeps running.

With --copy, it turns a copy of a node's store into a cluster of its own, while the original keeps running.
That needs --store, and without --confirm, it only prints what it would do.`,
  options: {
    ...STORE_OPTIONS,
    'url-advertised': { type: 'string', value: 'URL', help: 'the new http://host:port of the node, if it has moved' },
    from: {
      type: 'string',
      multiple: true,
      value: 'STORE,STORE',
      help: 'the stores of the survivors; without --group, --store must be empty',
    },
    group: { type: 'string', value: 'NAME', help: 'the group that has lost its majority, if main has not' },
    copy: { type: 'boolean', default: false, help: 'the store is a copy; the original cluster is left alone' },
    confirm: { type: 'string', value: 'ID', help: 'for --copy: repeat the id of the node, to do it' },
    'yes-lose-data': { type: 'boolean', default: false, help: 'do it' },
    'allow-unsafe-store': { type: 'boolean', default: false, help: 'accept a store that can lose acknowledged writes' },
  },
  examples: [
    'paxmesh recover --node a --store embedded:/var/lib/paxmesh/store',
    'paxmesh recover --node a --store embedded:new --from embedded:old/a,embedded:old/d',
    'paxmesh recover --copy --node a --store embedded:copy --url-advertised http://10.1.0.1:7001 --confirm a',
  ],

  async run(args) {
    const { values, lists } = parse(args, this.options);
    const wanted = wantedIn({ values, lists });
    const { node, isCopy, from } = wanted;
    const own = isGathering(wanted) ? [] : [{ node, address: wanted.store, name: `the store of ${node}` }];
    const planned = await reading([...own, ...from], checkOf, (sources) => plan(sources, wanted));
    if (isCopy) for (const store of own) await mustBeCopy(store);
    else
      await checkStopped(
        planned.groups.map(({ recovery }) => recovery),
        STILL_RUNNING,
      );
    const isDone =
      (isCopy ? values['confirm'] === node : values['yes-lose-data'] === true) && planned.groups.length > 0;
    const { groups, missing } = isDone ? await apply(wanted, values['allow-unsafe-store'] === true) : planned;
    if (values['json'] === true) print(JSON.stringify({ done: isDone, groups: groups.map(viewOf), missing }));
    else if (groups.length === 0)
      print('nothing to recover: no group of this store has another member, and this node can vote');
    else {
      for (const each of groups) printBlock(linesOf(each, node, isDone));
      const reason = isGathering(wanted)
        ? "none of these stores has a usable copy; to keep it, add another member's store to --from"
        : 'other servers had it; to keep it, use --from with their stores';
      for (const name of missing) print(`group ${name}: MISSING, because ${reason}`);
    }
    if (groups.length > 0 && !isDone)
      throw new CommandFailed(`nothing was changed; add ${isCopy ? `--confirm ${node}` : '--yes-lose-data'} to do it`);
  },
};

function wantedIn({ values, lists }: Omit<ReturnType<typeof parse>, 'words'>): Wanted {
  const address = values['url-advertised'];
  const url = address === undefined ? null : httpOrigin(String(address));
  if (address !== undefined && url === null) throw new UsageError('--url-advertised must be http://host:port');
  const isCopy = values['copy'] === true;
  const group = values['group'] === undefined ? null : String(values['group']);
  if (group === MAIN) throw new UsageError('no group can continue without main; remove --group to recover all');
  if (group !== null && (isCopy || url !== null))
    throw new UsageError('--group cannot be combined with --copy or --url-advertised');
  const settings = readStoreSettings(values, true);
  if (isCopy && values['store'] === undefined)
    throw new UsageError("--copy needs --store with the copy, because PAXMESH_STORE might be a member's own store");
  const { confirm } = values;
  if (confirm !== undefined && !isCopy) throw new UsageError('--confirm is only for --copy');
  if (confirm !== undefined && confirm !== settings.node)
    throw new UsageError(`--confirm must repeat the node, ${settings.node}`);
  const isOwn = ({ node, address }: StoreAddress) => node === settings.node && address === settings.store;
  const from = storesIn(lists['from'] ?? [], settings.node).filter((each) => group === null || !isOwn(each));
  return { ...settings, url, isCopy, group, from };
}

/** The node would leave its cluster, and both would accept writes under the same address. */
async function mustBeCopy({ node, address, name }: StoreAddress): Promise<void> {
  if (!(await isOriginal(address, node))) return;
  const advice = address.startsWith('redis') ? 'start a copy of its Redis at another address' : 'copy its directory';
  throw new CommandFailed(`${name} is no copy, because a node has used it in this place; ${advice}, and name that`);
}

function checkOf({ node, address }: Pick<StoreAddress, 'node' | 'address'>): StoreCheck {
  return storeCheck(node, new Map([[node, address]]));
}

/** Returns whether the groups continue in an empty store. */
function isGathering({ group, from }: Wanted): boolean {
  return group === null && from.length > 0;
}

/** Opens the store as a node does, which stops other processes that use it before anything is written. */
async function apply(wanted: Wanted, allowUnsafe: boolean): Promise<Plan> {
  const { node, from, stores } = wanted;
  const records = { stores, isWholePool: stores.size > 1 };
  if (wanted.group === null) await checkPool(records, false);
  const store: LogStore = await createStore(wanted.store, {
    node,
    allowUnsafe,
    check: checkOf({ node, address: wanted.store }),
  });
  const lostVotes = (detail: string | null): GroupWrites => ({
    group: WHOLE_STORE,
    writes: [{ type: 'votes-lost', detail }],
  });
  try {
    const { identity } = await store.open();
    const collect = async (sources: readonly Source[]): Promise<Plan> => {
      if ((await store.groups()).length > 0) throw new CommandFailed('with --from, --store must name an empty store');
      const gathered = await plan(sources, wanted, identity);
      await store.commit([lostVotes(INTERRUPTED)]);
      for (const group of gathered.groups) await copyGroup(group, store);
      return gathered;
    };
    if (wanted.group !== null) {
      return await reading(from, checkOf, async (others) => {
        const planned = await plan([{ store, identity }, ...others], wanted);
        for (const group of planned.groups) await continueGroup(group);
        return planned;
      });
    }
    const done = await (from.length > 0 ? reading(from, checkOf, collect) : plan([{ store, identity }], wanted));
    const commit = done.groups.map(
      ({ recovery: { group, writes } }): GroupWrites => ({
        group,
        writes: group === MAIN ? [...writes, ...done.placements] : writes,
      }),
    );
    const gid = done.groups.find(({ recovery }) => recovery.group === MAIN)?.recovery.after.gid ?? null;
    if (gid !== null) await recordCluster(records, gid);
    // Groups that are not in this store are lost, so their votes no longer matter.
    await store.commit([lostVotes(null), ...commit]);
    return done;
  } finally {
    await store.close();
  }
}

/** Plans the recovery without writing anything. If the groups move to an empty store, `storeId` is its identity. */
async function plan(sources: readonly Source[], wanted: Wanted, storeId = ''): Promise<Plan> {
  const { node: self, url, isCopy } = wanted;
  const atMs = Date.now();
  const optionsOf = () => ({ self, storeId, url, isCopy, newGid: randomBytes(8).toString('hex'), atMs });
  const skipped = ({ message }: Error) => printError(`paxmesh: skipped a copy of ${message}`);
  const groups = await (isGathering(wanted)
    ? planGathering(sources, optionsOf, skipped)
    : planInPlace(sources[0] as Source, sources.slice(1), wanted.group, optionsOf));
  const main = groups.find(({ recovery }) => recovery.group === MAIN);
  const listed = main === undefined ? [] : await listedGroups(main.source.store, main.recovery);
  const kept = new Set(groups.map(({ recovery }) => recovery.group));
  const recovered = groups.map(({ recovery }) => ({ id: recovery.group, at: recovery.after.version }));
  const placements = founderPlacementWrites(
    recovered.filter(({ id }) => id !== MAIN),
    self,
    main?.recovery.writes ?? [],
  );
  return { groups, placements, missing: listed.filter(({ id }) => !kept.has(id)).map(({ name }) => name) };
}

async function planInPlace(
  source: Source,
  others: readonly Source[],
  only: string | null,
  optionsOf: () => RecoveryOptions,
): Promise<readonly Gathered[]> {
  const { store, identity: storeId } = source;
  const otherStores = others.map((other) => other.store);
  const plans: Gathered[] = [];
  for (const group of new Set([MAIN, ...(await store.groups())])) {
    if (only !== null && nameOf(group) !== only) continue;
    const options = { ...optionsOf(), storeId };
    // If `main` gets a new id, so do all groups, even those that have no other member.
    const isCopy = options.isCopy === true || plans[0]?.recovery.group === MAIN;
    const recovery = await planRecovery(store, group, { ...options, isCopy }, otherStores).catch((error: Error) => {
      if (group === MAIN || only !== null || !(error instanceof NotRecoverable)) throw error;
      // One damaged group must not prevent the recovery of the others.
      const advice = `or remove the group when this node runs: paxmesh groups remove ${nameOf(group)}`;
      printError(`paxmesh: ${error.message}, ${advice}`);
      return null;
    });
    if (recovery !== null) plans.push(await gather(source, recovery, others));
  }
  if (only !== null && plans.length === 0)
    throw new CommandFailed(`this store has no group ${only} with other members; use the store of one of its members`);
  return plans;
}

function viewOf({ recovery, older }: Gathered) {
  const { group, before, after, lastChosen, closes, warnings } = recovery;
  const members = before.members.map(({ id }) => id);
  return {
    group: nameOf(group),
    gidBefore: before.gid,
    gid: after.gid,
    members,
    instanceId: after.version,
    lastChosen,
    missingInstances: older.missing.map(({ first, end }) => ({ first, last: end - 1 })),
    closes,
    warnings,
  };
}

function linesOf({ recovery, older }: Gathered, node: string, isDone: boolean): string[] {
  const { group, before, after, source, lastChosen, closes, warnings } = recovery;
  const kept = older.missing.length === 0 ? 'all instances' : 'the state, and part of the log,';
  const others = before.members.map(({ id }) => id).filter((id) => id !== source);
  return [
    `group ${nameOf(group)}: ${node} ${isDone ? 'continues' : 'would continue'} alone, as a new cluster`,
    `gid      ${before.gid} ${isDone ? `was replaced by ${after.gid}` : 'would be replaced by a new one'}`,
    `members  ${before.members.map(({ id }) => id).join(', ')}; from instance ${after.version} on ${node} at ${after.members[0]?.url}`,
    `kept     ${kept} through ${lastChosen}${source === node ? '' : `, from the store of ${source}`}`,
    ...older.missing.map((range) => `MISSING  ${describeRange(range)} of the log`),
    ...(closes === null ? [] : [`closed   the vote at instance ${closes}, which might have been acknowledged`]),
    others.length === 0
      ? `lost     anything that ${source} acknowledged after instance ${closes ?? lastChosen}`
      : `lost     anything that ${others.join(', ')} acknowledged after instance ${closes ?? lastChosen} without ${source}`,
    ...(older.missing.length === 0 ? [] : [`WARNING  ${KEEP_STORES}`]),
    ...warnings.map((warning) => `WARNING  ${warning}`),
  ];
}
