import { print } from '../node/terminal.js';
import { type Command, CommandFailed, parse, UsageError } from './command.js';
import { readStoreSettings, STORE_OPTIONS } from './store-settings.js';

export const wipe: Command = {
  usage: [''],
  description: `Deletes the store of one node from Redis, so that the node copies the log from the others. The keys of
other nodes stay. Without --confirm, it only says what it would delete. Stop the node first, unless
it belongs to a pool.`,
  options: {
    ...STORE_OPTIONS,
    store: { ...STORE_OPTIONS.store, help: 'redis://…, or the list of a pool (or PAXMESH_STORE)' },
    confirm: { type: 'string', value: 'ID', help: 'repeat the id, because this deletes all data of the node' },
  },
  examples: ['paxmesh wipe --node b --store redis://127.0.0.1:8002 --confirm b'],

  async run(args) {
    const { values } = parse(args, this.options);
    const { node, store } = readStoreSettings(values, true);
    if (!store.startsWith('redis'))
      throw new UsageError('wipe needs a store in Redis; add --store, or move the directory of an embedded one away');
    const isConfirmed = values['confirm'] !== undefined;
    if (isConfirmed && values['confirm'] !== node) throw new UsageError(`--confirm must repeat the node, ${node}`);
    const { wipeStore } = await import('../store/redis/wipe.js');
    const { keys, label } = await wipeStore(store, node, isConfirmed);
    if (keys === 0) throw new CommandFailed(`Redis at ${label} has no keys of node ${node}; check the address`);
    const what = `${keys} keys of node ${node} in Redis at ${label}`;
    if (!isConfirmed) {
      throw new CommandFailed(
        `this would delete ${what}, with its copy of the log; if other nodes have that log, or you no longer need it, add --confirm ${node}`,
      );
    }
    print(values['json'] === true ? JSON.stringify({ node, keys }) : `deleted ${what}`);
  },
};
