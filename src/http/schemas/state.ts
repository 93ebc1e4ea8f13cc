// Parameters and headers of all requests that read or write keys and locks.
import type { TProperties } from 'typebox';
import { KEY_BYTES_MAX, TTL_MS_MAX } from '../../base/checks.js';
import { GroupParams, InstanceIdParameter, TimeoutMs } from './parameters.js';
import { Conditions, Idempotency, ProposalQuery } from './proposal.js';
import { Type } from './type.js';

export { KEY_BYTES_MAX };

export const READ = {
  read: Type.Optional(
    Type.Unsafe<'linearizable' | 'local'>({
      type: 'string',
      enum: ['linearizable', 'local'],
      default: 'linearizable',
      description: 'linearizable: includes every write acknowledged before the read; local: what this node has applied',
    }),
  ),
  minInstance: Type.Optional({ ...InstanceIdParameter, description: 'Wait until this instance is applied here' }),
  timeoutMs: Type.Optional(TimeoutMs),
} satisfies TProperties;

export const ReadQuery = Type.Object(READ);

export const WRITE = ProposalQuery.properties;
export const WriteQuery = ProposalQuery;
export const WriteHeaders = { ...Idempotency, ...Conditions };
export const TtlMs = Type.Integer({ minimum: 1, maximum: TTL_MS_MAX });

const header = (description: string, more: object = {}) => ({ description, type: 'string', ...more });

/** Headers of answers to reads. */
export const readHeaders = {
  'Paxmesh-Read': header('How fresh the answer is, which can be fresher than requested', {
    enum: ['linearizable', 'local'],
  }),
};

export const nameParams = (what: string, bytesMax = KEY_BYTES_MAX) =>
  Type.Object({
    ...GroupParams.properties,
    name: Type.String({
      minLength: 1,
      maxLength: bytesMax,
      description: `${what}, 1 to ${bytesMax} bytes of UTF-8 without NUL`,
    }),
  });
