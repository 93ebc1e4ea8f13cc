// What the routes for looking into a machine accept and answer.
import type { Static } from 'typebox';
import { GroupParams } from '../../../http/schemas/parameters.js';
import { READ, WRITE, WriteHeaders } from '../../../http/schemas/state.js';
import { NullableId, NullableString, Type } from '../../../http/schemas/type.js';

const Count = Type.Integer({ minimum: 0 });
const Field = Type.String({ description: 'A field of the state, or `.` if the state is itself a Map or a Set' });
const Key = Type.String({
  description: 'The key of an entry, as JSON. A string needs no quotes, unless it would be JSON without them',
});
const Next = { ...NullableString, description: '`after` of the next page, or null after the last one' };
const PAGE = {
  after: Type.Optional(Type.String({ description: '`next` of the previous page' })),
  limit: Type.Optional(Type.Integer({ minimum: 1, maximum: 1000, default: 100 })),
};

export const MachineParams = Type.Object({
  ...GroupParams.properties,
  name: Type.String({ description: "The machine's name" }),
});

const MachineField = Type.Object({
  name: Type.String(),
  type: Type.Unsafe<'value' | 'Map' | 'Set'>({ type: 'string', enum: ['value', 'Map', 'Set'] }),
  rows: Count,
  bytes: Count,
});

const MachineItem = Type.Object({
  name: Type.String(),
  version: { ...Count, description: 'The version in use, or 0 before its first command' },
  rows: { ...NullableId, description: 'Null for a machine without rows, such as a low-level one' },
  bytes: { ...NullableId, description: 'The memory of its rows and timers' },
  fields: Type.Array(MachineField, { description: 'The first 100' }),
  fieldCount: Count,
  timers: Count,
  failingTimers: Count,
  failures: { ...Count, description: 'How many commands and timers have thrown' },
  lastFailure: Type.Unsafe<{ instanceId: number; time: string | null; type: string | null; isTimer: boolean } | null>({
    type: ['object', 'null'],
    additionalProperties: true,
    description: "As in the group's status",
  }),
  withoutCode: Type.Array(Type.String(), { description: 'The members that lack its code for the version in use' }),
});
export type MachineItem = Static<typeof MachineItem>;

export const MachineList = Type.Object({ machines: Type.Array(MachineItem) }, { $id: 'MachineList' });

export const QueryTypes = Type.Object(
  {
    types: Type.Unsafe<readonly string[] | null>({
      type: ['array', 'null'],
      items: { type: 'string' },
      description: 'Null if the machine has one function for all queries, or this node lacks its code',
    }),
  },
  { $id: 'QueryTypes' },
);

export const RowsQuery = Type.Object({
  ...READ,
  field: Type.Optional({ ...Field, description: 'Its entries, or its value if it has none. Default: all fields' }),
  key: Type.Optional(Key),
  prefix: Type.Optional(Type.String({ description: 'Only fields or keys that begin with it' })),
  preview: Type.Optional(
    Type.Integer({ minimum: 0, description: 'In place of a longer value, only this many characters of its JSON' }),
  ),
  ...PAGE,
});

export const RowPage = Type.Object(
  {
    type: Type.String({ enum: ['fields', 'Map', 'Set'], description: 'What the items belong to' }),
    size: { ...Count, description: 'The number of fields or entries, whatever the prefix' },
    searched: { ...Count, description: 'How many of them this page has covered' },
    items: Type.Array(
      Type.Object({
        key: Type.String({
          description: 'The name of a field, or the key of an entry as the parameter `key` takes it',
        }),
        value: Type.Optional(Type.Unknown({ description: 'As `PUT` takes it. In a Set, it is true' })),
        preview: Type.Optional(Type.String()),
        etag: Type.Optional(Type.String()),
        type: Type.Optional(
          Type.String({ enum: ['Map', 'Set'], description: 'For a field with entries, in place of `value`' }),
        ),
        size: Type.Optional(Count),
      }),
    ),
    next: Next,
  },
  { $id: 'RowPage' },
);
export type RowPage = Static<typeof RowPage>;

export const PutRowQuery = Type.Object({
  ...WRITE,
  field: Field,
  key: Type.Optional(Key),
  create: Type.Optional(Type.Boolean({ default: false, description: 'Add the field if the machine has never had it' })),
});
export const DeleteRowQuery = Type.Object({ ...WRITE, field: Field, key: Key });
export const RowHeaders = Type.Object({
  ...WriteHeaders,
  'If-Match': Type.Optional(
    Type.String({
      pattern: '^(\\*|"[!#-~]*")$',
      description: 'An `etag`: only if the row still has that value; `*`: only if it exists',
    }),
  ),
});

export const DropQuery = Type.Object({
  ...WRITE,
  field: Type.Optional({ ...Field, description: 'Only this field. Default: the whole machine, with its timers' }),
  confirm: Type.Optional(Type.String({ description: 'Required: the name of the field, or else that of the machine' })),
});

export const Repaired = Type.Object({ instanceId: Count, index: Count }, { $id: 'Repaired' });

export const TimersQuery = Type.Object({
  ...READ,
  failing: Type.Optional(
    Type.Boolean({ default: false, description: 'Only timers that have failed, and will run again' }),
  ),
  ...PAGE,
});

export const TimerPage = Type.Object(
  {
    size: { ...Count, description: 'The number of timers on all pages' },
    items: Type.Array(
      Type.Object({
        name: Type.String(),
        command: Type.Unknown(),
        dueAt: { ...NullableString, description: "By this node's clock" },
        dueInMs: Type.Integer({ description: 'Negative if it is overdue' }),
        failures: { ...Count, description: 'How often its command has failed' },
        crashes: { ...Count, description: 'How often a process has ended while it was about to run it' },
      }),
    ),
    next: Next,
  },
  { $id: 'TimerPage' },
);
export type TimerPage = Static<typeof TimerPage>;
