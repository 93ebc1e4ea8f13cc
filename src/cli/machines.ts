import type { MachineItem, RowPage, TimerPage } from '../features/machines/inspect/schemas.js';
import { counted, timeOf } from '../health/words.js';
import type { OptionValues } from '../node/config/arguments.js';
import { print, printBlock, printJson } from '../node/terminal.js';
import { CLIENT_OPTIONS, type Client, parseCall, TIMEOUT_OPTION } from './client.js';
import { type Actions, type Command, checkOptions, chooseAction, UsageError, usageOf, wholeNumber } from './command.js';
import { sizeOf } from './transfer.js';
import { readValue } from './value.js';

type Parameters = Readonly<Record<string, string | number | boolean | undefined>>;
type Run = (call: Call, words: readonly string[], values: OptionValues) => Promise<void>;

const PAGE = 1000;
/** A field whose entries hold shared objects is dropped in many commits. */
const DROP_MS = 60_000;

/** The requests of one command. */
class Call {
  readonly client: Client;
  readonly #values: OptionValues;

  constructor(client: Client, values: OptionValues) {
    this.client = client;
    this.#values = values;
  }

  request(method: 'GET' | 'PUT' | 'DELETE', path: string, parameters: Parameters, json?: Buffer): Promise<string> {
    const all = { ...parameters, timeoutMs: this.#values['timeout-ms'] ?? parameters['timeoutMs'] };
    const given = Object.entries(all).flatMap(([name, value]): [string, string][] =>
      value === undefined ? [] : [[name, String(value)]],
    );
    const address = this.client.inGroup(`/machines${path}?${new URLSearchParams(given)}`);
    return this.client.request(method, address, json, json && { 'content-type': 'application/json' });
  }

  /** Prints a line for each item, up to --limit. */
  async printPages<Item>(path: string, parameters: Parameters, lineOf: (item: Item) => string): Promise<void> {
    const { limit } = this.#values;
    let left = limit === undefined ? Infinity : wholeNumber('--limit', limit, 1, Number.MAX_SAFE_INTEGER);
    let after: string | undefined;
    do {
      const text = await this.request('GET', path, { ...parameters, after, limit: Math.min(PAGE, left) });
      const { items, next } = JSON.parse(text) as { readonly items: readonly Item[]; readonly next: string | null };
      print(...items.map((item) => (this.client.json ? JSON.stringify(item) : lineOf(item))));
      left -= items.length;
      after = next ?? undefined;
    } while (after !== undefined && left > 0);
  }

  /** Prints the answer to a repair. `done` says what has happened. */
  printCommit(done: string, text: string): void {
    if (this.client.json) printJson(text);
    else print(`${done} in instance ${(JSON.parse(text) as { readonly instanceId: number }).instanceId}`);
  }
}

const ACTIONS: Actions<Run> = {
  list: {
    words: '',
    async run(call) {
      const text = await call.request('GET', '', {});
      if (call.client.json) return printJson(text);
      const { machines } = JSON.parse(text) as { readonly machines: readonly MachineItem[] };
      if (machines.length === 0) print(`group ${call.client.group} has no state machines of your own`);
      for (const machine of machines) printBlock(machineBlock(machine));
    },
  },
  query: {
    words: 'MACHINE [JSON]',
    async run(call, [name, query]) {
      if (query !== undefined && /^[a-z_][\w-]*$/i.test(query) && !isJson(query))
        throw new UsageError(
          `${query} is not JSON; write '{"type":"${query}"}' for a named query, or '"${query}"' for a string`,
        );
      printJson(await call.request('GET', '', { name, query }));
    },
  },
  rows: {
    words: 'MACHINE [FIELD]',
    options: ['prefix', 'limit'],
    run: (call, [name, field], { prefix }) => call.printPages('/rows', { name, field, prefix }, rowLine),
  },
  get: {
    words: 'MACHINE FIELD KEY',
    async run(call, [name, field, key]) {
      const [row] = (JSON.parse(await call.request('GET', '/rows', { name, field, key })) as RowPage).items;
      print(JSON.stringify(call.client.json ? row : row?.value));
    },
  },
  put: {
    words: 'MACHINE FIELD [KEY] JSON',
    options: ['create'],
    async run(call, [name, field, ...rest], { create }) {
      const [json, key] = rest.toReversed();
      if (key === undefined && json !== undefined && json !== '-' && !/^\s*["[{]/.test(json) && !isJson(json))
        throw new UsageError(
          `${json} is not JSON; if it is a key, add the value after it, and if it is a string, put it in double quotes`,
        );
      const { body } = readValue(json === '-' ? undefined : json, { bytes: true });
      const text = await call.request('PUT', '/rows', { name, field, key, create }, body);
      call.printCommit(`put ${key === undefined ? field : `${field} ${key}`}`, text);
    },
  },
  delete: {
    words: 'MACHINE FIELD KEY',
    async run(call, [name, field, key]) {
      call.printCommit(`deleted ${field} ${key}`, await call.request('DELETE', '/rows', { name, field, key }));
    },
  },
  timers: {
    words: 'MACHINE',
    options: ['failing', 'limit'],
    run: (call, [name], { failing }) => call.printPages('/timers', { name, failing }, timerLine),
  },
  drop: {
    words: 'MACHINE [FIELD]',
    options: ['confirm'],
    async run(call, [name, field], { confirm }) {
      const text = await call.request('DELETE', '', { name, field, confirm, timeoutMs: DROP_MS });
      call.printCommit(`dropped ${field === undefined ? `machine ${name}` : `field ${field}`}`, text);
    },
  },
};

export const machines: Command = {
  usage: usageOf(ACTIONS),
  description: `Shows and repairs the state of the app's machines, even on a node without their code. All but query
need an admin token. rows prints the fields, or the entries of a Map or a Set, and get the value of
one entry, in the form that put takes. FIELD is . if the state is itself a Map or a Set. KEY is JSON,
but most strings need no quotes, and put reads standard input if JSON is -. drop deletes a field, or
a machine with its timers, once no server's code declares it.`,
  options: {
    prefix: { type: 'string', value: 'TEXT', help: 'for rows: only fields or keys that begin with it' },
    limit: { type: 'string', value: 'N', help: 'for rows and timers: print at most this many' },
    failing: { type: 'boolean', help: 'for timers: only those that have failed, and will run again' },
    create: { type: 'boolean', help: 'for put: add a field that the machine has never had' },
    confirm: { type: 'string', value: 'NAME', help: 'for drop: repeat the name of the field, or else of the machine' },
    ...TIMEOUT_OPTION,
    ...CLIENT_OPTIONS,
  },
  examples: [
    'paxmesh machines rows seats bookings --prefix A',
    `paxmesh machines put seats bookings A1 '{"guest":"ada"}'`,
    `paxmesh machines query seats '{"type":"newest","guest":"ada"}'`,
    'paxmesh machines drop seats waiting --confirm waiting',
  ],

  async run(args) {
    const { client, values, words: given } = parseCall(args, this.options, 5);
    const { run, words } = chooseAction('machines', ACTIONS, given);
    checkOptions('machines', ACTIONS, given, values);
    await run(new Call(client, values), words, values);
  },
};

function isJson(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

function machineBlock(machine: MachineItem): readonly string[] {
  const { name, version, rows, bytes, fields, fieldCount, timers, failingTimers, failures, lastFailure, withoutCode } =
    machine;
  const failing = failingTimers > 0 ? ` (${failingTimers} failing)` : '';
  const contents =
    rows === null
      ? 'not in rows'
      : `${counted(rows, 'row')}, ${sizeOf(bytes ?? 0)}, ${counted(timers, 'timer')}${failing}`;
  const width = Math.max(...fields.map((field) => field.name.length));
  const lines = [
    `${name}: ${version === 0 ? 'no command yet' : `version ${version}, ${contents}`}`,
    ...fields.map((field) => {
      const type = field.type === 'value' ? 'value' : collectionOf(field.type, field.rows);
      return `${field.name.padEnd(width)}  ${type}, ${sizeOf(field.bytes)}`;
    }),
    fieldCount > fields.length && `and ${counted(fieldCount - fields.length, 'more field')}`,
    lastFailure !== null && `${counted(failures, 'failure')}, the last in instance ${lastFailure.instanceId}`,
    withoutCode.length > 0 && `its code is missing on ${withoutCode.join(', ')}`,
  ];
  return lines.filter((line) => typeof line === 'string');
}

function rowLine({ key, value, type, size = 0 }: RowPage['items'][number]): string {
  return `${key} ${type === undefined ? JSON.stringify(value) : `(${collectionOf(type, size)})`}`;
}

function timerLine({ name, command, dueAt, dueInMs, failures, crashes }: TimerPage['items'][number]): string {
  const notes = [
    dueInMs < 0 ? `${timeOf(-dueInMs)} late` : `in ${timeOf(dueInMs)}`,
    ...(failures > 0 ? [counted(failures, 'failure')] : []),
    ...(crashes > 0 ? [`${counted(crashes, 'attempt')} crashed or hung`] : []),
  ];
  return `${dueAt ?? '-'} ${name} ${JSON.stringify(command)} (${notes.join(', ')})`;
}

function collectionOf(type: string, size: number): string {
  return `${type} with ${counted(size, 'entry', 'entries')}`;
}
