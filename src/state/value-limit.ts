// The limit for values, and the resulting limit for commands. JSON commands contain bytes as base64, which is a third
// longer, plus a key and a few fields. Errors mention the value limit, and frames leave space for the command.

/** Space for a command's key, content type and conditions, each at its maximum length and fully escaped. */
const FIELDS_BYTES_MAX = 16 * 1024;

/** The highest possible value limit. Every node accepts commands of this size from its peers. */
export const VALUE_BYTES_CEILING = 64 * 1024 * 1024;

/** Returns the size of the largest command in a cluster whose values have at most `valueBytesMax` bytes. */
export function commandBytesMaxFor(valueBytesMax: number): number {
  return base64BytesOf(valueBytesMax) + FIELDS_BYTES_MAX;
}

export function base64BytesOf(bytes: number): number {
  return Math.ceil(bytes / 3) * 4;
}
