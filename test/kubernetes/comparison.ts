// Compares what a writer was told with what the cluster has. It runs inside the cluster, so it imports nothing.

/** The outcome of one write. A writer's values are its consecutive numbers, so the value is the index in its list of writes. */
export type Write =
  | { readonly outcome: 'acknowledged'; readonly position: string }
  /** `none` means that the cluster has promised never to apply it. */
  | { readonly outcome: 'none' | 'unknown' };

export interface StoredValue {
  readonly value: number;
  readonly position: string;
}

/** Returns a sentence for each value that is lost, moved, repeated, or stored although it was refused. */
export function differences(writes: readonly Write[], stored: readonly StoredValue[]): string[] {
  const found: string[] = [];
  const positions = new Map<number, string>();
  for (const { value, position } of stored) {
    if (positions.has(value)) found.push(`value ${value} is at ${positions.get(value)}, and again at ${position}`);
    else positions.set(value, position);
  }
  for (const [value, write] of writes.entries()) {
    const position = positions.get(value);
    if (write.outcome === 'none' && position !== undefined)
      found.push(`value ${value} was refused, but is at ${position}`);
    if (write.outcome === 'acknowledged' && position !== write.position) {
      const where = position === undefined ? 'missing' : `at ${position}`;
      found.push(`value ${value} was acknowledged at ${write.position}, but is ${where}`);
    }
  }
  return found;
}

/** Returns a sentence about the first value that a consumer has skipped, repeated or reordered. It can be ahead of `originals`. */
export function copyDifferences(originals: readonly StoredValue[], copies: readonly StoredValue[]): string[] {
  const index = originals.findIndex(({ value }, at) => copies[at]?.value !== value);
  if (index < 0) return [];
  return [`the consumer has handled ${copies[index]?.value ?? 'nothing'} in place of value ${originals[index]?.value}`];
}
