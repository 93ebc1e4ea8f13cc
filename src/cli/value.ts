// Reads the value that a user has typed or piped in.
import { readFileSync } from 'node:fs';
import { withoutPause } from '../base/json-text.js';
import { BYTES_TYPE, guessType, TEXT_TYPE, UnclearBytes } from '../base/typed-bytes.js';
import type { OptionValues } from '../node/config/arguments.js';
import { type Options, UsageError } from './command.js';

export const VALUE_OPTIONS = {
  text: { type: 'boolean', help: 'store the value as text, even if it looks like JSON' },
  bytes: { type: 'boolean', help: 'store the value as bytes, whatever it looks like' },
} as const satisfies Options;

export interface GivenValue {
  readonly body: Buffer;
  /** The Content-Type. */
  readonly type: string;
}

/** Reads standard input if the command line has no value. Throws UsageError. */
export function readValue(word: string | undefined, { text, bytes }: OptionValues): GivenValue {
  if (text === true && bytes === true) throw new UsageError('--text and --bytes exclude each other');
  const body = word === undefined ? readFileSync(0) : Buffer.from(word);
  if (text === true || bytes === true) return { body, type: text === true ? TEXT_TYPE : BYTES_TYPE };
  try {
    return { body, type: withoutPause(guessType(body)) };
  } catch (error) {
    if (!(error instanceof UnclearBytes)) throw error;
    const flags = error.isText ? '--text or --bytes' : '--bytes';
    throw new UsageError(`the value ${error.message}; fix that, or add ${flags} to store it as it is`);
  }
}
