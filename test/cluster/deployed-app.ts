// An app with two releases.
import { type AnyMachine, type CommandContext, defineMachine } from 'paxmesh';

interface Shop {
  sold: number;
  gifts: number;
}

const likes = defineMachine({
  name: 'likes',
  initial: () => ({ count: 0 }),
  apply: (state) => ++state.count,
  query: ({ count }, least: number | null) => (count >= (least ?? 0) ? count : null),
});

/** The release `new` adds a machine, and to the other one a field, a command, a timer and a query. */
export function machinesOf(release: string | undefined, versions: readonly number[] = [1]): readonly AnyMachine[] {
  const isNew = release === 'new';
  const rules = {
    name: 'shop',
    initial: () => ({ sold: 0, ...(isNew && { gifts: 0 }) }),
    apply: {
      buy: (state: Shop) => ++state.sold,
      ...(isNew && {
        wrap: (_state: Shop, { id }: { id: string }, { setTimer }: CommandContext) => setTimer(id, 0, { type: 'give' }),
        give: (state: Shop) => ++state.gifts,
      }),
    },
    query: { sold: ({ sold }: Shop) => sold, ...(isNew && { gifts: ({ gifts }: Shop) => gifts }) },
  };
  // The types of a machine can't depend on a condition.
  const define = defineMachine as (definition: object) => AnyMachine;
  let shop: AnyMachine[] = [];
  for (const version of versions) {
    const [from] = shop;
    shop = [define({ ...rules, version, ...(from && { upgrade: { from, migrate: (state: Shop) => state } }) })];
  }
  return isNew ? [...shop, likes] : shop;
}
