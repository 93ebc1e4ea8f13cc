// The options of `npm run chaos`. Each means the same in every scenario that has it.
import { fail, parseCount, parseOptions } from '../../scripts/program.js';
import { STORE_KINDS } from './stores.js';

const count = (help: string) => ({ placeholder: 'N', help, parse: parseCount });
const flag = (help: string) => ({ placeholder: '', help, parse: (): boolean => true });

const OPTIONS = {
  seed: count('selects the faults; each further cluster of a run takes the next seed'),
  minutes: {
    placeholder: 'N',
    help: 'begins no new round after this time, but runs at least one',
    parse: (name: string, text: string) =>
      Number(text) > 0 ? Number(text) : fail(`--${name} must be a number above 0, not ${text}`),
  },
  thinkMs: count('think time of each client between its calls, for a machine that has other work'),
  store: {
    placeholder: STORE_KINDS.join('|'),
    help: 'where the nodes keep their logs; with redis, each node has its own server',
    parse: (name: string, text: string) =>
      STORE_KINDS.find((kind) => kind === text) ?? fail(`--${name} must be ${STORE_KINDS.join(' or ')}, not ${text}`),
  },
  pool: flag('uses a pool of four processes on three Redis servers, instead of servers with files'),
  namespaces: flag('gives each process a network namespace, and adds network faults; needs root and iproute2'),
  servers: count('number of servers'),
  groups: count('number of groups'),
  megabytes: count('size of each store or heap that is filled'),
  smallest: count('size of the heap of one node, in megabytes'),
  valueKb: count('size of the largest value'),
  onlyDeploys: flag('only replaces the processes one by one, and then no write may fail'),
  withoutPorcupine: flag("doesn't check the order of calls, so that Go isn't needed"),
  plantMistake: flag('reads old values, so that the run must fail'),
};

type Name = keyof typeof OPTIONS;

export type Options = { readonly [Each in Name]: ReturnType<(typeof OPTIONS)[Each]['parse']> };

/** The options of a scenario, with their defaults. All scenarios have `seed` and `minutes`. */
export type Defaults = Pick<Options, 'seed' | 'minutes'> & { readonly [Each in Name]?: Options[Each] | undefined };

/** Exits with `usage` if the arguments ask for help, and with an error if one of them is wrong. */
export function optionsFrom(args: readonly string[], defaults: Defaults, usage: string): Defaults {
  const types = namesIn(defaults).map((name) => {
    return [flagOf(name), { type: OPTIONS[name].placeholder === '' ? 'boolean' : 'string' }] as const;
  });
  const values = parseOptions(usage, Object.fromEntries(types), args);
  const given = namesIn(defaults).filter((name) => flagOf(name) in values);
  const parsed = given.map((name) => [name, OPTIONS[name].parse(flagOf(name), String(values[flagOf(name)]))]);
  return { ...defaults, ...Object.fromEntries(parsed) };
}

/** Returns the arguments that select these options, without those that have their defaults. */
export function argumentsOf(options: Defaults, defaults: Defaults): readonly string[] {
  return namesIn(options)
    .filter((name) => options[name] !== defaults[name])
    .map((name) => (options[name] === true ? `--${flagOf(name)}` : `--${flagOf(name)} ${options[name]}`));
}

/** Returns a line for each option of a scenario, or else for all options. */
export function optionsHelp(defaults?: Defaults): string {
  const lines = namesIn(defaults ?? OPTIONS).map((name) => {
    const { placeholder, help } = OPTIONS[name];
    const value = placeholder === '' ? undefined : defaults?.[name];
    return `  ${`--${flagOf(name)} ${placeholder}`.padEnd(23)} ${help}${value === undefined ? '' : ` (default ${value})`}`;
  });
  return lines.join('\n');
}

function namesIn(options: Partial<Record<Name, unknown>>): readonly Name[] {
  return Object.keys(options) as Name[];
}

function flagOf(name: Name): string {
  return name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
}
