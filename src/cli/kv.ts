import { objectMembers } from '../base/json-text.js';
import type { KvItem } from '../features/keys/schemas.js';
import type { OptionValues } from '../node/config/arguments.js';
import { oneLine, print, printJson, printValue } from '../node/terminal.js';
import { CLIENT_OPTIONS, type Client, parseCall } from './client.js';
import { type Actions, type Command, checkOptions, chooseAction, usageOf, wholeNumber } from './command.js';
import { itemsIn } from './instance-line.js';
import { readValue, VALUE_OPTIONS } from './value.js';

const PAGE = 1000;

const keyPath = (client: Client, key = '', query: Readonly<Record<string, string>> = {}): string =>
  client.inGroup(`/kv?${new URLSearchParams({ key, ...query })}`);

const ACTIONS: Actions<(client: Client, words: readonly string[], values: OptionValues) => Promise<void>> = {
  get: {
    words: 'KEY',
    async run(client, [key]) {
      printValue(await client.bytes(keyPath(client, key)));
    },
  },
  put: {
    words: 'KEY [VALUE]',
    options: ['text', 'bytes', 'ttl-ms'],
    async run(client, [key, value], values) {
      const { body, type } = readValue(value, values);
      const { 'ttl-ms': ttlMs } = values;
      const path = keyPath(client, key, ttlMs === undefined ? {} : { ttlMs: String(ttlMs) });
      const text = await client.request('PUT', path, body, { 'content-type': type });
      if (client.json) printJson(text);
    },
  },
  add: {
    words: 'KEY N',
    options: ['min', 'max', 'ttl-ms'],
    async run(client, [key, number], { min, max, 'ttl-ms': ttlMs }) {
      const body = {
        add: wholeNumber('N', number),
        ...(min !== undefined && { min: wholeNumber('--min', min) }),
        ...(max !== undefined && { max: wholeNumber('--max', max) }),
        ...(ttlMs !== undefined && { ttlMs: wholeNumber('--ttl-ms', ttlMs) }),
      };
      const text = await client.request('PATCH', keyPath(client, key), body);
      print(client.json ? text : String((JSON.parse(text) as { readonly value: number }).value));
    },
  },
  delete: {
    words: 'KEY',
    async run(client, [key]) {
      await client.request('DELETE', keyPath(client, key));
    },
  },
  list: {
    words: '[PREFIX]',
    async run(client, [prefix = '']) {
      for (let after: string | null = ''; after !== null; ) {
        const query: string = new URLSearchParams({ prefix, limit: String(PAGE), ...(after && { after }) }).toString();
        const text = await client.request('GET', client.inGroup(`/kv?${query}`));
        for (const item of itemsIn(text)) print(client.json ? oneLine(item) : lineOf(item));
        after = (JSON.parse(text) as { readonly next: string | null }).next;
      }
    },
  },
  watch: {
    words: '[PREFIX]',
    async run(client, [prefix = '']) {
      const { follow } = await import('./events.js');
      const query = new URLSearchParams({ watch: 'true', prefix });
      for await (const event of follow(client, () => client.inGroup(`/kv?${query}`))) {
        const { type, key, reason, id } = JSON.parse(event) as Change;
        if (client.json) printJson(event);
        else if (type === 'put') print(lineOf(event));
        else if (type === 'delete') print(`${key} ${reason}`);
        if (id !== undefined) query.set('after', id);
      }
    },
  },
};

export const kv: Command = {
  usage: usageOf(ACTIONS),
  description: `Reads and writes keys. get exits with status 3 if the key does not exist. put reads standard input
if there is no VALUE. add adds a whole number, which can be negative, and prints the sum. list
prints the keys that begin with PREFIX, and watch then also prints every change until Ctrl-C.`,
  options: {
    ...VALUE_OPTIONS,
    'ttl-ms': { type: 'string', value: 'MS', help: 'for put and add: remove the new key after this time' },
    max: { type: 'string', value: 'N', help: 'for add: the highest sum allowed' },
    min: { type: 'string', value: 'N', help: 'for add with a negative number: the lowest sum allowed' },
    ...CLIENT_OPTIONS,
  },
  examples: ['paxmesh kv put flags/beta true', 'paxmesh kv add invoices 1', 'paxmesh kv watch flags/'],

  async run(args) {
    const { client, values, words: given } = parseCall(args, this.options, 3);
    const { run, words } = chooseAction('kv', ACTIONS, given);
    checkOptions('kv', ACTIONS, given, values);
    await run(client, words, values);
  },
};

interface Change extends KvItem {
  readonly type: string;
  readonly reason?: string;
  /** Where another node can continue. */
  readonly id?: string;
}

// JSON is cut out of the response's text, because parsing and printing would change long numbers and repeated names.

function lineOf(item: string): string {
  const { key, encoding, value } = JSON.parse(item) as KvItem;
  if (encoding !== 'json') return `${key} ${encoding === 'base64' ? 'base64:' : ''}${value}`;
  const text = Buffer.from(item);
  const json = objectMembers(text, 0)?.get('value');
  return `${key} ${oneLine(text.toString('utf8', json?.start, json?.end))}`;
}
