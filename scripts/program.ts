// What the programs of this repository share: --help, and errors about options without a stack trace.
import { spawnSync } from 'node:child_process';
import { parseArgs } from 'node:util';
import { suggestion } from '../src/base/nearest-name.js';

type Options = Record<string, { readonly type: 'string' | 'boolean'; readonly default?: string | boolean }>;

type Values<T extends Options> = ReturnType<typeof parseArgs<{ options: T }>>['values'];

/** The values of the command line's options. Prints `usage` and exits when the user asks for help. */
export function parseOptions<const T extends Options>(
  usage: string,
  options: T,
  args: readonly string[] = process.argv.slice(2),
): Values<T> {
  if (args.includes('--help')) {
    print(usage);
    process.exit(0);
  }
  const known = Object.keys(options).map((name) => `--${name}`);
  for (const token of parseArgs({ args: [...args], options, strict: false, tokens: true }).tokens) {
    if (token.kind === 'option' && !known.includes(token.rawName))
      fail(`there is no option ${token.rawName}${suggestion(token.rawName, known)}; see --help`);
  }
  try {
    return parseArgs({ args: [...args], options }).values;
  } catch (error) {
    return fail(`${error instanceof Error ? error.message : error}; see --help`);
  }
}

export function parseCount(name: string, text: string): number {
  const number = Number(text);
  return Number.isSafeInteger(number) && number >= 0 ? number : fail(`--${name} must be a whole number, not ${text}`);
}

export function print(line: string): void {
  process.stdout.write(`${line}\n`);
}

export function fail(message: string): never {
  process.stderr.write(`${message}\n`);
  process.exit(2);
}

/** Returns whether this command can be run. */
export function works(command: string): boolean {
  return spawnSync(command, ['--version'], { stdio: 'ignore' }).status === 0;
}

/** Returns the short hash of the checkout's commit, or "unknown". */
export function commit(): string {
  const { status, stdout } = spawnSync('git', ['rev-parse', '--short', 'HEAD'], { encoding: 'utf8' });
  return status === 0 ? stdout.trim() : 'unknown';
}
