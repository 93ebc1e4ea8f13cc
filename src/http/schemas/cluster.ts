// All nodes of the cluster, as one of them sees it.
import type { Static } from 'typebox';
import { GroupStatus } from './group.js';
import { Ready, Scrub, StateSize } from './node.js';
import { NullableString, ref, Type } from './type.js';

const Checks = Type.Object({ checks: Ready.properties.checks });
const GroupReport = Type.Unsafe<Static<typeof GroupStatus> & Static<typeof Checks>>({
  allOf: [{ $ref: 'GroupStatus#' }, Checks],
});

const Protocol = Type.Object(
  {
    used: Type.Integer({ minimum: 1, description: 'The protocol that the cluster has switched to' }),
    newest: Type.Integer({ minimum: 1, description: 'The newest protocol that this node knows' }),
    waitsFor: Type.Array(Type.String(), { description: 'The nodes that do not know the newest one' }),
    switchInMs: Type.Unsafe<number | null>({
      type: ['integer', 'null'],
      minimum: 0,
      description: 'Time until this node would switch the cluster to it; null if it is in use, or a node lacks it',
    }),
  },
  { description: 'The progress of an upgrade. After the switch, no node can go back to an earlier protocol' },
);

const EventLoop = Type.Object(
  {
    lateShare: Type.Unsafe<number | null>({
      type: ['number', 'null'],
      minimum: 0,
      maximum: 1,
      description: 'Share of the last 20 seconds in which it was more than 10 ms late; null at startup',
    }),
    isBusy: Type.Boolean({ description: 'Whether it has often been late for over a minute' }),
    isEmbedded: Type.Boolean({ description: 'Whether the node shares it with an app' }),
  },
  { description: 'The event loop of the process' },
);

export const Cluster = Type.Object(
  {
    role: Type.Unsafe<'read' | 'write' | 'admin'>({
      type: 'string',
      enum: ['read', 'write', 'admin'],
      description: 'What the token of this request allows',
    }),
    nodes: Type.Array(
      Type.Object({
        id: Type.String(),
        url: Type.String(),
        reachable: Type.Boolean({ description: 'Whether the node answered within a second' }),
        version: NullableString,
        protocol: Type.Unsafe<Static<typeof Protocol> | null>({ ...Protocol, type: ['object', 'null'] }),
        uptimeMs: Type.Unsafe<number | null>({ type: ['number', 'null'], minimum: 0 }),
        eventLoopDelayMs: Type.Unsafe<number | null>({
          type: ['number', 'null'],
          minimum: 0,
          description: 'Longest event loop delay in the last second; null at startup',
        }),
        eventLoop: Type.Unsafe<Static<typeof EventLoop> | null>({ ...EventLoop, type: ['object', 'null'] }),
        state: Type.Unsafe<Static<typeof StateSize> | null>({ ...StateSize, type: ['object', 'null'] }),
        scrub: Scrub,
        groups: Type.Array(GroupReport),
      }),
    ),
    unreachableGroups: Type.Array(ref(GroupStatus), {
      description: 'Groups for which no node has answered, with the members that they should have',
    }),
  },
  { $id: 'Cluster' },
);
