/** The longest reason that the WebSocket protocol allows in a close frame. `ws` throws for a longer one. */
const REASON_BYTES_MAX = 123;

/** Returns as many whole characters of the text as a close frame can have. */
export function closeReasonOf(text: string): string {
  return text.slice(0, new TextEncoder().encodeInto(text, new Uint8Array(REASON_BYTES_MAX)).read);
}
