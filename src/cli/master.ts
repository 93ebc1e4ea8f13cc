import type { Request } from '../../packages/client/src/nodes.js';
import type { MasterView } from '../engine/views.js';
import { print, printJson } from '../node/terminal.js';
import { CLIENT_OPTIONS, parseCall, TIMEOUT_OPTION, timeoutQuery } from './client.js';
import { type Actions, type Command, chooseAction, usageOf, wholeNumber } from './command.js';

type Call = readonly [method: Request['method'], path: string, body?: object];

const ACTIONS: Actions<(word: string) => Call> = {
  show: { words: '', run: () => ['GET', '/master'] },
  release: { words: '', run: () => ['DELETE', '/master'] },
  transfer: { words: 'ID', run: (to) => ['POST', '/master/transfer', { to }] },
  prefer: { words: 'ID', run: (node) => ['PUT', '/master/preferred', { node }] },
  'prefer-none': { words: '', run: () => ['PUT', '/master/preferred', { node: null }] },
  lease: { words: 'MS', run: (text) => ['PUT', '/master/lease', { leaseMs: wholeNumber('MS', text, 0) }] },
};

export const master: Command = {
  usage: usageOf(ACTIONS),
  description: `Shows which node is the master of a group, or changes it. release gives up the lease, so that any
node can take it. transfer hands it to one member, prefer makes a member the master whenever
possible, and lease sets the length of the lease.`,
  options: { ...TIMEOUT_OPTION, ...CLIENT_OPTIONS },
  examples: ['paxmesh master', 'paxmesh master transfer b'],

  async run(args) {
    const { client, values, words: given } = parseCall(args, this.options, 2);
    const { run, words } = chooseAction('master', ACTIONS, given, 'show');
    const [method, path, body] = run(words[0] ?? '');
    if (method === 'GET') await client.leaveCutOff();
    const text = await client.request(method, client.inGroup(`${path}?${timeoutQuery(values)}`), body);
    if (client.json) return printJson(text);
    print(path.endsWith('preferred') ? preferenceLine(JSON.parse(text)) : masterLine(JSON.parse(text) as MasterView));
  },
};

function masterLine({ node, url, version, leaseMs, expiresInMs }: MasterView): string {
  if (node === null) return `no node is master; the lease is ${leaseMs} ms`;
  return `${node} at ${url} is master since instance ${version}; lease ${leaseMs} ms, for ${expiresInMs} ms more`;
}

function preferenceLine({ node }: { readonly node: string | null }): string {
  return node === null ? 'no node is preferred' : `${node} is master whenever possible`;
}
