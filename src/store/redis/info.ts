/** Returns the fields of an answer to INFO. */
export function parseInfo(answer: unknown): Map<string, string> {
  const fields = new Map<string, string>();
  for (const line of String(answer).split('\r\n')) {
    const colon = line.indexOf(':');
    if (colon > 0) fields.set(line.slice(0, colon), line.slice(colon + 1));
  }
  return fields;
}
