// Reads the stores of stopped nodes, for `recover` and `convert`.
import type { NodeId } from '../core/ids.js';
import type { LogStore } from '../engine/log-store.js';
import type { Source } from '../engine/offline/gather-groups.js';
import type { GroupRecovery } from '../engine/offline/recover-group.js';
import { mustNotBeHalfConverted } from '../migrations/half-converted.js';
import { cleanStore } from '../node/config/clean.js';
import { nodeAt } from '../node/discovery.js';
import { createStore, directoryOf, type StoreCheck } from '../store/open-store.js';
import { CommandFailed, UsageError } from './command.js';

export interface StoreAddress {
  readonly node: NodeId;
  readonly address: string;
  /** Names the store in messages, because its address can have a password. */
  readonly name: string;
}

/** Reads the option --from. A store in Redis belongs to `node`, unless its address begins with `ID=`. */
export function storesIn(from: readonly string[], node: NodeId): readonly StoreAddress[] {
  const seen = new Set<string>();
  return from
    .flatMap((stores) => stores.split(','))
    .map((given, at) => {
      const [, owner, text = given] = /^\s*([\w-]+)=(.+)$/s.exec(given) ?? [];
      const address = cleanStore(text);
      const name = `store ${at + 1} of --from`;
      const directory = directoryOf(address);
      if (directory === null && !address.startsWith('redis'))
        throw new UsageError(`${name} must be embedded:DIR or ID=redis://HOST:PORT`);
      const place = directory ?? (owner === undefined ? 'redis' : given);
      if (seen.has(place))
        throw new UsageError(
          place === 'redis' ? `${name} lacks its node; write ID=redis://…` : `${name} is named twice`,
        );
      seen.add(place);
      return { node: owner ?? node, address, name };
    });
}

/** Opens stores for reading only. */
export async function reading<Result>(
  addresses: readonly StoreAddress[],
  checkOf: (store: StoreAddress) => StoreCheck | undefined,
  use: (sources: readonly Source[]) => Promise<Result>,
): Promise<Result> {
  const stores: LogStore[] = [];
  try {
    const sources: Source[] = [];
    for (const each of addresses) {
      const store = await createStore(each.address, { node: each.node, allowUnsafe: true, check: checkOf(each) });
      stores.push(store);
      const { identity, inUse } = await store.inspect();
      if (inUse) throw new CommandFailed(`${each.name} is in use by a running node: stop it first`);
      await mustNotBeHalfConverted(store);
      sources.push({ store, identity });
    }
    return await use(sources);
  } finally {
    for (const store of stores) await store.close();
  }
}

/** Throws CommandFailed if a member is running. If two members continued alone, both would grant the same locks. */
export async function checkStopped(plans: readonly GroupRecovery[], advice: string): Promise<void> {
  const members = plans.flatMap(({ before, after }) => [...before.members, ...after.members]);
  for (const url of new Set(members.map((member) => member.url))) {
    // Also finds nodes inside other apps. Whether this machine trusts their certificates does not matter.
    const id = await nodeAt(url, { rejectUnauthorized: false }).catch(() => null);
    // Two members have the same URL if the survivor moves to the address of another one.
    if (!members.some((member) => member.url === url && member.id === id)) continue;
    throw new CommandFailed(`${id} is running at ${url}: ${advice}`);
  }
}
