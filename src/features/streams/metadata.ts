// Reads the metadata of an append, from a command or from a header.
import { isUtf8 } from 'node:buffer';
import { checkMetadata, METADATA_BYTES_MAX, type Metadata } from '../../../packages/client/src/metadata.js';
import { BadCommand } from '../../base/checks.js';
import { MalformedJson, parseJson } from '../../base/json-text.js';

/** Longer text isn't parsed. An escape takes up to six times as many bytes, and the rest is for punctuation and blanks. */
const JSON_BYTES_MAX = 8 * METADATA_BYTES_MAX;

/** Returns the compact JSON that the log stores, or null if there are no names. Throws BadCommand. */
export function readMetadata(json: Buffer | undefined): string | null {
  const metadata = json && parseMetadata(json);
  return metadata === undefined ? null : JSON.stringify(metadata);
}

/** Throws BadCommand. */
export function metadataInHeader(header: string): Metadata | undefined {
  // node:http returns one character for each byte. An injected request can have others, which aren't bytes.
  const json = Buffer.from(header, 'latin1');
  if (!isUtf8(json) || json.toString('latin1') !== header)
    throw new BadCommand('metadata is not valid UTF-8; write characters outside ASCII as \\uXXXX');
  return parseMetadata(json);
}

function parseMetadata(json: Buffer): Metadata | undefined {
  if (json.length > JSON_BYTES_MAX)
    throw new BadCommand(`metadata can have at most ${METADATA_BYTES_MAX} bytes of names and values`);
  try {
    return checkMetadata(parseJson(json), (message) => new BadCommand(message));
  } catch (error) {
    throw error instanceof MalformedJson ? new BadCommand(`metadata is ${error.message}`) : error;
  }
}
