// Parses the command line of every command. For a misspelled option, it suggests the nearest one.
import { parseArgs } from 'node:util';
import { suggestion } from '../../base/nearest-name.js';

export interface Option {
  readonly type: 'string' | 'boolean';
  /** What --help shows for the value, such as ID. */
  readonly value?: string;
  readonly help: string;
  readonly default?: string | boolean;
  /** It can be repeated, and its values are in `lists`. */
  readonly multiple?: true;
}

export type Options = Readonly<Record<string, Option>>;
export type OptionValues = Readonly<Record<string, string | boolean | undefined>>;

export interface ParsedArguments {
  readonly values: OptionValues;
  readonly lists: Readonly<Record<string, readonly string[]>>;
  readonly words: readonly string[];
}

/** Put before a negative number, which would be read as an option. No argument of a process can contain it. */
const NUMBER = '\0';

/** Throws a one-line `Refusal` if the command line is invalid. */
export function parseArguments(
  given: readonly string[],
  options: Options,
  Refusal: new (message: string) => Error,
): ParsedArguments {
  const args = given.map((arg) => (/^-\.?\d/.test(arg) ? NUMBER + arg : arg));
  const asGiven = (text: string): string => text.replace(NUMBER, '');
  try {
    const { values, positionals } = parseArgs({ args, options, strict: true, allowPositionals: true });
    const lists: Record<string, readonly string[]> = {};
    for (const [name, value] of Object.entries<unknown>(values)) {
      if (typeof value === 'string') values[name] = asGiven(value);
      else if (Array.isArray(value)) {
        lists[name] = value.map(asGiven);
        delete values[name];
      }
    }
    return { values: values as OptionValues, lists, words: positionals.map(asGiven) };
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    const [, option = ''] = /'(?:-\w, )?(-[^' ]*)/.exec(message) ?? [];
    if (code === 'ERR_PARSE_ARGS_UNKNOWN_OPTION') {
      const known = Object.keys(options).map((name) => `--${name}`);
      throw new Refusal(`unknown option ${option}${suggestion(option, known)}`);
    }
    if (code !== 'ERR_PARSE_ARGS_INVALID_OPTION_VALUE') throw error;
    const takesValue = options[option.slice(2)]?.type === 'string';
    throw new Refusal(`option ${option} ${takesValue ? 'needs a value' : 'takes no value'}`);
  }
}
