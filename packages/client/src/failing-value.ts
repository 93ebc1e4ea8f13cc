// Names the values of a batch that has failed, in the same words for errors, the command line and the dashboard.

/** A batch, by its size and its first value. */
export interface BatchPosition {
  /** The number of values. */
  readonly size: number;
  readonly instanceId: number;
  readonly index: number;
  /** Both are null for a value that isn't in a stream. */
  readonly stream: string | null;
  readonly revision: number | null;
}

/** Returns words such as "revision 3 of account/bob". */
export function nameOfValues({ size, instanceId, index, stream, revision }: BatchPosition): string {
  const first = stream === null ? `index ${index} of instance ${instanceId}` : `revision ${revision} of ${stream}`;
  return size === 1 ? first : `${size} values from ${first}`;
}

/** Returns the message with the values at its end, whether or not it had them before. */
export function withValues(message: string, position: BatchPosition): string {
  return withoutValues(message, position) + suffixOf(position);
}

/** Returns the message for a place that already shows the values. */
export function withoutValues(message: string, position: BatchPosition): string {
  const suffix = suffixOf(position);
  return message.endsWith(suffix) ? message.slice(0, -suffix.length) : message;
}

function suffixOf(position: BatchPosition): string {
  return ` (${position.size === 1 ? 'at' : 'in'} ${nameOfValues(position)})`;
}
