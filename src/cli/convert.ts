// `paxmesh convert`: turns the stores of a stopped cluster in an older format into a new cluster. See migrations/stores.ts.
import { randomBytes } from 'node:crypto';
import { sep } from 'node:path';
import type { Membership } from '../core/membership.js';
import type { Source } from '../engine/offline/gather-groups.js';
import { FEATURES } from '../features/index.js';
import { mustBeEmptyFor } from '../migrations/half-converted.js';
import { formatsOf } from '../migrations/store-formats.js';
import {
  type ConversionOptions,
  checksumOfPlan,
  convertInto,
  type PlannedGroup,
  planConversion,
} from '../migrations/stores.js';
import type { Option } from '../node/config/arguments.js';
import { variablesIn } from '../node/config/clean.js';
import { loadConfig } from '../node/config/config.js';
import { readMembers } from '../node/config/parsers.js';
import { SERVE_OPTIONS } from '../node/config/settings.js';
import { conversionApp } from '../node/conversion-app.js';
import { checkPool, recordCluster } from '../node/pool/new-record.js';
import { print, printBlock } from '../node/terminal.js';
import { checkTarget, createStore, directoryOf } from '../store/open-store.js';
import { isFull } from '../store/segments/disk.js';
import { type Command, CommandFailed, parse, UsageError } from './command.js';
import { linesOf, nextSteps, viewOf } from './conversion-report.js';
import { checkStopped, reading, type StoreAddress, storesIn } from './stopped-stores.js';
import { readStoreSettings, STORE_OPTIONS, type StoreSettings } from './store-settings.js';

/** The other settings of a node describe the old cluster. */
const APP_VARIABLES = ['PAXMESH_MACHINES', 'PAXMESH_ALLOW_CHANGED_REPLAY', 'PAXMESH_STATE_BYTES_MAX'];

export const convert: Command = {
  usage: ['--node ID --machines FILE --from STORE --store STORE'],
  description: `Converts a cluster whose stores a node refuses, because its machines aren't in rows, or its format is older than
protocol 1. Stop all nodes first, and name each store with --from; a majority of every group is enough. They're
only read, so their own build can still open them. Pass your machines with the rules that they had.

The result goes into the empty --store, as a new cluster with every acknowledged write. Run this for one node
only, with as much memory as a node has. Start that node with the result, and then the others with empty stores.
If the command is interrupted, run it again.

To convert a backup, use paxmesh restore.`,
  options: {
    ...STORE_OPTIONS,
    node: { ...STORE_OPTIONS.node, help: 'id of the node that gets the new store (or PAXMESH_NODE)' },
    store: { ...STORE_OPTIONS.store, help: 'the new store: embedded:DIR or redis://…, or the list of a pool' },
    from: {
      type: 'string',
      multiple: true,
      value: 'STORE',
      help: 'an old store: embedded:DIR or ID=redis://…; can be repeated',
    },
    machines: {
      ...(SERVE_OPTIONS['machines'] as Option),
      help: 'module that exports your machines (or PAXMESH_MACHINES)',
    },
    members: { type: 'string', value: 'LIST', help: 'the voters as a=http://10.0.0.1:7001,b=…, if any have moved' },
    'allow-unsafe-store': { type: 'boolean', default: false, help: 'accept a store that can lose acknowledged writes' },
  },
  examples: [
    'paxmesh convert --node a --machines app.js --from embedded:old/a --from embedded:old/b --store embedded:data/a',
    "paxmesh convert --node a --from a=redis://db1 --from b=redis://db2 --from c=redis://db3 --store 'redis://db1?name=new'",
  ],
  loadsApp: true,

  async run(args) {
    const { values, lists } = parse(args, this.options);
    // PAXMESH_STORE and the default would name an old store.
    if (values['store'] === undefined) throw new UsageError('the new store is missing; add --store STORE');
    const target = readStoreSettings(values, true);
    const from = storesIn(lists['from'] ?? [], target.node);
    if (from.length === 0) throw new UsageError('the old stores are missing; add --from STORE for each');
    if (target.store === 'memory:') throw new UsageError('--store memory: would be gone when this command ends');
    const overlapping = from.find((source) => overlaps(source, target));
    if (overlapping !== undefined)
      throw new UsageError(
        `--store must be apart from ${overlapping.name}, which you keep until you have checked the result`,
      );
    const members = readMembers(values['members'] as string | undefined);
    if (members.length > 0 && !members.some(({ id }) => id === target.node))
      throw new UsageError(`--members must include ${target.node}`);
    const newGid = () => randomBytes(8).toString('hex');
    const env = Object.fromEntries([...variablesIn(process.env)].filter(([name]) => APP_VARIABLES.includes(name)));
    const flags = values['machines'] === undefined ? [] : [`--machines=${values['machines']}`];
    const app = await conversionApp(loadConfig(env, [`--node=${target.node}`, ...flags]));
    const { groups, memberships } = await reading(
      from,
      () => undefined,
      async (sources) => {
        const isUnnumbered = await areUnnumbered(sources, from);
        const options = { self: target.node, members, atMs: Date.now(), newGid, app, isUnnumbered };
        const groups = await planConversion(sources, options);
        await checkStopped(
          groups.map(({ recovery }) => recovery),
          'stop all nodes first',
        );
        return { groups, memberships: await write(groups, target, options, values['allow-unsafe-store'] === true) };
      },
    );
    if (values['json'] === true)
      return print(JSON.stringify({ groups: groups.map((group, at) => viewOf(group, memberships[at] as Membership)) }));
    for (const group of groups) printBlock(linesOf(group));
    print(...nextSteps(target, groups, memberships[0] as Membership));
  },
};

function overlaps({ node, address }: StoreAddress, target: StoreSettings): boolean {
  const [old, converted] = [directoryOf(address), directoryOf(target.store)];
  if (old === null || converted === null) return address === target.store && node === target.node;
  return (old + sep).startsWith(converted + sep) || (converted + sep).startsWith(old + sep);
}

/** Returns whether the stores have the format before protocol 1. Throws CommandFailed unless one conversion can read all of them. */
async function areUnnumbered(sources: readonly Source[], addresses: readonly StoreAddress[]): Promise<boolean> {
  let [numbered, unnumbered]: (string | undefined)[] = [];
  for (const [at, { name }] of addresses.entries()) {
    const formats = await formatsOf((sources[at] as Source).store, FEATURES);
    if (formats.refusal !== null) throw new CommandFailed(`${name} ${formats.refusal}`);
    if (formats.current !== null) numbered ??= name;
    if (formats.unnumbered !== null) unnumbered ??= name;
  }
  if (numbered === undefined || unnumbered === undefined) return unnumbered !== undefined;
  throw new CommandFailed(`${unnumbered} has the format before protocol 1, but ${numbered} a later one; leave one out`);
}

async function write(
  groups: readonly PlannedGroup[],
  { node, store: address, stores }: StoreSettings,
  options: ConversionOptions,
  allowUnsafe: boolean,
): Promise<readonly Membership[]> {
  const records = { stores, isWholePool: stores.size > 1 };
  const store = await createStore(address, { node, allowUnsafe, preallocates: false });
  try {
    await checkTarget(store, node, () => mustBeEmptyFor(checksumOfPlan(groups), store));
    await checkPool(records, false);
    const { identity } = await store.open();
    const gid = groups[0]?.recovery.after.gid as string;
    return await convertInto(store, identity, groups, options, () => recordCluster(records, gid));
  } catch (error) {
    if (!isFull(error)) throw error;
    throw new CommandFailed(`--store is full (${error.message}); free some space, and run the same command again`);
  } finally {
    await store.close();
  }
}
