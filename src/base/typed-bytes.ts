// What the bytes that a person has saved or typed are: JSON, text or neither. The API and the command line both decide it here.
import { isUtf8 } from 'node:buffer';
import { BadCommand } from './checks.js';
import { isBlank, JSON_TOKEN_BYTES_MAX, jsonScan, MalformedJson, type Scan } from './json-text.js';

export const JSON_TYPE = 'application/json';
export const TEXT_TYPE = 'text/plain; charset=utf-8';
export const BYTES_TYPE = 'application/octet-stream';

/** It's unclear what some bytes are meant to be. The message continues a sentence about them, such as "the body …". */
export class UnclearBytes extends BadCommand {
  override readonly name = 'UnclearBytes';
  /** Whether they would be accepted if they were declared as text. */
  readonly isText: boolean;

  constructor(message: string, bytes: Uint8Array) {
    super(message);
    this.isText = isUtf8(bytes);
  }
}

/** Returns JSON without the byte order mark that editors on Windows put before it. */
export function withoutMark(json: Buffer): Buffer {
  return json[0] === 0xef && json[1] === 0xbb && json[2] === 0xbf ? json.subarray(3) : json;
}

/** Returns why the bytes are no text that we accept, or null. */
export function encodingFault(bytes: Uint8Array): string | null {
  if (isUtf8(bytes)) return null;
  return isUtf16(bytes) ? 'is UTF-16, but must be UTF-8' : 'is not valid UTF-8';
}

/** Returns the media type of bytes that have none. Throws UnclearBytes, because readers would get a string for JSON with a typo. */
export function* guessType(bytes: Buffer): Scan<string> {
  const json = withoutMark(bytes);
  const fault = encodingFault(json);
  if (fault !== null && isUtf16(bytes)) throw new UnclearBytes(fault, bytes);
  const first = json.subarray(0, JSON_TOKEN_BYTES_MAX).find((byte) => !isBlank(byte));
  const looksLikeJson = first === 0x7b || first === 0x5b;
  if (fault !== null) {
    if (looksLikeJson) throw new UnclearBytes(`looks like JSON, but ${fault}`, bytes);
    return BYTES_TYPE;
  }
  try {
    yield* jsonScan(json);
    return JSON_TYPE;
  } catch (error) {
    if (!(error instanceof MalformedJson)) throw error;
    if (looksLikeJson) throw new UnclearBytes(`looks like JSON, but is ${error.message}`, bytes);
    return TEXT_TYPE;
  }
}

/** PowerShell's `>` and Notepad's "Unicode" write UTF-16, and always begin with its byte order mark. */
export function isUtf16(bytes: Uint8Array): boolean {
  return (bytes[0] === 0xff && bytes[1] === 0xfe) || (bytes[0] === 0xfe && bytes[1] === 0xff);
}
