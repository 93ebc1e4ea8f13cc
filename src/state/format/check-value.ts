import { pageIn, type ReadValue, unpackBatch } from './batch.js';
import { readPage } from './stream-page.js';

/** Decodes a value with the parts that applying it skips: its stream values and its page. Throws MalformedBytes. */
export function checkValue(bytes: Uint8Array): ReadValue {
  const value = unpackBatch(bytes);
  value.streamValues?.();
  const page = pageIn(bytes);
  if (page !== undefined) for (const _ of readPage(page));
  return value;
}
