// `paxmesh convert`: turns the stores of a stopped cluster in the format before protocol 1 into a new cluster. See
// migrations/unnumbered/stores.ts.
import { randomBytes } from 'node:crypto';
import { sep } from 'node:path';
import type { Membership } from '../core/membership.js';
import type { Source } from '../engine/offline/gather-groups.js';
import { FEATURES } from '../features/index.js';
import { formatsOf } from '../migrations/store-formats.js';
import {
  type ConversionOptions,
  convertInto,
  mustBeEmptyFor,
  type PlannedGroup,
  planConversion,
} from '../migrations/unnumbered/stores.js';
import { readMembers } from '../node/config/parsers.js';
import { checkPool, recordCluster } from '../node/pool/new-record.js';
import { print, printBlock } from '../node/terminal.js';
import { checkTarget, createStore, directoryOf } from '../store/open-store.js';
import { isFull } from '../store/segments/disk.js';
import { type Command, CommandFailed, parse, UsageError } from './command.js';
import { linesOf, nextSteps, viewOf } from './conversion-report.js';
import { checkStopped, reading, type StoreAddress, storesIn } from './stopped-stores.js';
import { readStoreSettings, STORE_OPTIONS, type StoreSettings } from './store-settings.js';

export const convert: Command = {
  usage: ['--node ID --from STORE --store STORE'],
  description: `Converts a cluster whose stores have the format before protocol 1. Stop all nodes first, and name each store
with --from; a majority of every group is enough. They're only read, so their own build can still open them.
The result goes into the empty --store, as a new cluster with every acknowledged write. Run this for one node
only. Start that node with the result, and then the others with empty stores. If the command is interrupted,
run it again.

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
    members: { type: 'string', value: 'LIST', help: 'the voters as a=http://10.0.0.1:7001,b=…, if any have moved' },
    'allow-unsafe-store': { type: 'boolean', default: false, help: 'accept a store that can lose acknowledged writes' },
  },
  examples: [
    'paxmesh convert --node a --from embedded:old/a --from embedded:old/b --from embedded:old/c --store embedded:data/a',
    "paxmesh convert --node a --from a=redis://db1 --from b=redis://db2 --from c=redis://db3 --store 'redis://db1?name=new'",
  ],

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
      throw new UsageError(`--store must be apart from ${overlapping.name}, which is kept now and deleted later`);
    const members = readMembers(values['members'] as string | undefined);
    if (members.length > 0 && !members.some(({ id }) => id === target.node))
      throw new UsageError(`--members must include ${target.node}`);
    const newGid = () => randomBytes(8).toString('hex');
    const options = { self: target.node, members, atMs: Date.now(), newGid, features: FEATURES };
    const { groups, membership } = await reading(
      from,
      () => undefined,
      async (sources) => {
        for (const [at, source] of sources.entries()) await mustBeUnnumbered(source, from[at] as StoreAddress);
        const groups = await planConversion(sources, options);
        await checkStopped(
          groups.map(({ recovery }) => recovery),
          'stop all nodes first',
        );
        return { groups, membership: await write(groups, target, options, values['allow-unsafe-store'] === true) };
      },
    );
    if (values['json'] === true) return print(JSON.stringify({ groups: groups.map(viewOf) }));
    for (const group of groups) printBlock(linesOf(group));
    print(...nextSteps(target, groups, membership));
  },
};

function overlaps({ node, address }: StoreAddress, target: StoreSettings): boolean {
  const [old, converted] = [directoryOf(address), directoryOf(target.store)];
  if (old === null || converted === null) return address === target.store && node === target.node;
  return (old + sep).startsWith(converted + sep) || (converted + sep).startsWith(old + sep);
}

async function mustBeUnnumbered({ store }: Source, { name }: StoreAddress): Promise<void> {
  const { refusal, current } = await formatsOf(store, FEATURES);
  if (refusal !== null) throw new CommandFailed(`${name} ${refusal}`);
  if (current !== null) throw new CommandFailed(`${name} already has the current format, and needs no conversion`);
}

async function write(
  groups: readonly PlannedGroup[],
  { node, store: address, stores }: StoreSettings,
  options: ConversionOptions,
  allowUnsafe: boolean,
): Promise<Membership> {
  const records = { stores, isWholePool: stores.size > 1 };
  const store = await createStore(address, { node, allowUnsafe, preallocates: false });
  try {
    await checkTarget(store, node, () => mustBeEmptyFor(groups, store));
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
