import type { MadeToken, TokenList } from '../http/schemas/token.js';
import { print, printJson } from '../node/terminal.js';
import { CLIENT_OPTIONS, type Client, parseCall, TIMEOUT_OPTION, timeoutQuery } from './client.js';
import { type Actions, type Command, chooseAction, usageOf } from './command.js';

type Run = (client: Client, query: URLSearchParams, name: string, role: string) => Promise<string>;

const ACTIONS: Actions<Run> = {
  list: { words: '', run: (client) => client.request('GET', '/v1/tokens') },
  add: {
    words: 'NAME',
    run: (client, query, name, role) => {
      const group = query.get('group') ?? undefined;
      query.delete('group');
      return client.request('POST', `/v1/tokens?${query}`, { name, role, group });
    },
  },
  rotate: {
    words: 'NAME',
    run: (client, query, name) => {
      query.set('name', name);
      return client.request('POST', `/v1/tokens/rotate?${query}`);
    },
  },
  remove: {
    words: 'NAME',
    run: (client, query, name) => {
      query.set('name', name);
      return client.request('DELETE', `/v1/tokens?${query}`);
    },
  },
};

export const tokens: Command = {
  usage: usageOf(ACTIONS),
  description: `Shows the tokens of the cluster, or creates, replaces and removes them while it runs. A new token is
printed only once, because the cluster keeps just a hash of it. rotate revokes the former token
immediately, and keeps its rights and idempotency keys.`,
  options: {
    role: { type: 'string', value: 'ROLE', default: 'write', help: 'for add: read, write or admin' },
    ...TIMEOUT_OPTION,
    ...CLIENT_OPTIONS,
    group: { type: 'string', value: 'NAME', help: 'for add: limit the token to this group' },
    'keep-newest': { type: 'boolean', help: 'for remove: keep the token that was added last' },
  },
  examples: ['paxmesh tokens', 'paxmesh tokens add acme-web --group acme', 'paxmesh tokens rotate acme-web'],

  async run(args) {
    const { client, values, words: given } = parseCall(args, this.options, 2);
    const { run, words } = chooseAction('tokens', ACTIONS, given);
    const query = timeoutQuery(values);
    if (given[0] === 'add' && values['group'] !== undefined) query.set('group', String(values['group']));
    if (values['keep-newest']) query.set('keepNewest', 'true');
    const [name = ''] = words;
    const text = await run(client, query, name, String(values['role']));
    if (client.json) return printJson(text);
    if (given[0] === 'remove')
      return print(values['keep-newest'] ? `${name} now has only its newest token` : `removed ${name}`);
    const answer = JSON.parse(text) as MadeToken | TokenList;
    if ('tokens' in answer) for (const token of answer.tokens) print(lineOf(token));
    else print(answer.token ?? '');
  },
};

function lineOf({ name, role, group, configured }: TokenList['tokens'][number]): string {
  const source = configured ? '  PAXMESH_TOKENS' : '';
  return `${name.padEnd(16)} ${role.padEnd(6)} ${group === null ? 'all groups' : `group ${group}`}${source}`;
}
