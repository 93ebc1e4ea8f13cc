// Locks: who holds one, until when, and the fence that proves it.

import type { Static } from 'typebox';
import { BadCommand, integer, object, orBadCommand } from '../../base/checks.js';
import { InstanceIdParameter } from '../../http/schemas/parameters.js';
import { invalidRequest } from '../../http/schemas/problem.js';
import { KEY_BYTES_MAX, READ, TtlMs } from '../../http/schemas/state.js';
import { NullableString, Type } from '../../http/schemas/type.js';
import { SLOTS_MAX } from './lock-command.js';

const Owner = Type.String({
  minLength: 1,
  maxLength: KEY_BYTES_MAX,
  description: 'A name for people and programs, which is not verified',
});
export const Fence = Type.Integer({
  minimum: 1,
  maximum: Number.MAX_SAFE_INTEGER,
  description: 'Higher than every earlier fence in this group, so that a resource can reject late holders',
});

export const Lock = Type.Object(
  {
    name: Type.Optional(Type.String({ description: 'With `slots`: the lock that was acquired, such as `gpu/2`' })),
    owner: Owner,
    fence: Fence,
    expiresInMs: Type.Integer({
      minimum: 0,
      description: "By the group's own time, which stops while the group is down",
    }),
  },
  { $id: 'Lock' },
);

export const LockListItem = Type.Object({
  ...Lock.properties,
  name: Type.String(),
  waiting: Type.Array(Type.String(), {
    description: 'Owners waiting for it, in order; at most 1000',
  }),
});
export type LockListItem = Static<typeof LockListItem>;

export const LockPage = Type.Object({
  items: Type.Array(LockListItem),
  next: { ...NullableString, description: '`after` of the next page' },
});

export const LockListQuery = Type.Object({
  ...READ,
  prefix: Type.Optional(Type.String({ description: 'Only names that begin with it' })),
  after: Type.Optional(Type.String({ description: 'Only names after this one' })),
  limit: Type.Optional(Type.Integer({ minimum: 1, maximum: 1000, default: 100 })),
});

export const LockOrder = Type.Object(
  {
    owner: Owner,
    ttlMs: { ...TtlMs, description: 'The lock expires after this time, unless it is renewed' },
    fence: Type.Optional({
      ...Fence,
      description: 'The fence of the holder renews the lock. Without a fence, the lock is acquired',
    }),
    waiter: Type.Optional({
      ...Owner,
      description:
        'Identifies the waiter. After a wait, it keeps its position in line for ten seconds, so that its next request can continue there. Default: `owner`',
    }),
    slots: Type.Optional(
      Type.Integer({
        minimum: 1,
        maximum: SLOTS_MAX,
        description: 'Acquires any one of this many locks: `name/0`, `name/1`, …',
      }),
    ),
  },
  { $id: 'LockOrder', additionalProperties: false },
);

export const LockRelease = Type.Object({ fence: Fence }, { $id: 'LockRelease', additionalProperties: false });

/** Returns the command for the log. Throws invalid-request. */
export function lockOrderJson(name: string, { owner, ttlMs, fence, slots, waiter }: Static<typeof LockOrder>): string {
  const order = { name, owner, ttlMs };
  if (fence === undefined) return JSON.stringify({ op: 'acquire', ...order, slots, waiter });
  if (waiter !== undefined) throw invalidRequest('a renewal waits for nothing, so it has no waiter');
  if (slots !== undefined) throw invalidRequest('a lock is renewed by its own name, without slots');
  return JSON.stringify({ op: 'renew', ...order, fence });
}

const RELEASE = object({ fence: integer(0) });

/** The fence is in the body or in the query. Throws invalid-request. */
export function lockReleaseJson(name: string, body: unknown, query: number | undefined): string {
  const given = query === undefined ? orBadCommand(() => RELEASE(body, 'the body')) : { fence: query };
  if (given instanceof BadCommand) throw invalidRequest('send the fence, as {"fence": 7} in the body or as ?fence=7');
  return JSON.stringify({ op: 'release', name, fence: given.fence });
}

export const FenceParameter = { ...InstanceIdParameter, description: 'Instead of the body' };
