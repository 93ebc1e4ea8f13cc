// An app that runs on commits 260645b4 and 5f8ffe5c, and on these sources, for the tests of the upgrade from protocol 1.
import assert from 'node:assert/strict';
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { pathToFileURL } from 'node:url';
import type { ClusterNode, GroupStatus } from '../../src/engine/views.js';
import { type ClusterOptions, ProcessCluster } from '../cluster/cluster.js';
import { CLI, eventually, type NodeProcess } from '../cluster/node-process.js';
import { scratchDirectory } from '../scratch.js';
import { send } from './answers.js';
import { type Ended, inFiles, shell, storeOf, useStore } from './converting.js';
import { SAMPLE_ENV } from './sample-nodes.js';
import { unpackBuild } from './samples.js';

/** EDIT changes the rules without a new version. With CRASH, commit 5f8ffe5c dies when it converts the order `last`. */
const SOURCE = `
import { defineMachine, reject } from '${pathToFileURL(join(CLI, '..', 'index.js'))}';
const { CRASH, EDIT, VERSION } = process.env;
const { stringify } = JSON;
if (CRASH)
  JSON.stringify = (value, ...rest) =>
    value?.rows?.some?.(([, name]) => name.includes('last')) ? process.kill(process.pid, 'SIGKILL') : stringify(value, ...rest);
class Voucher {}
const rules = {
  name: 'shop',
  initial: () => ({ orders: new Map(), reminded: 0 }),
  apply: {
    pay({ orders }, { id, remindInMs }, { append, setTimer }) {
      if (EDIT === 'refuses') reject('the shop is closed');
      orders.set(id, { refunded: false });
      append('paid', id);
      if (remindInMs !== undefined && EDIT !== 'drops-timers') setTimer(id, remindInMs, { type: 'remind', id });
    },
    refund({ orders }, { id }, { append }) {
      if (EDIT !== 'refunds') reject('more than was paid');
      orders.get(id).refunded = true;
      append('payouts', id);
    },
    look: (_state, { id }, { append }) => void (EDIT === 'adds-events' && append('looks', id)),
    remind(state, { id }, { append }) {
      state.reminded++;
      append('reminded', id);
    },
    fill({ orders }, { count }) {
      for (let number = 0; number < count; number++) orders.set('old-' + number, { refunded: false });
      orders.set('last', { refunded: false });
    },
    voucher: ({ orders }) => void orders.set('gift', { voucher: new Voucher() }),
  },
  query: ({ orders, reminded }) => ({
    orders: orders.size,
    refunded: [...orders.values()].filter(({ refunded }) => refunded).length,
    reminded,
  }),
};
const first = defineMachine(rules);
const migrate = (state) => (state.orders.has('gift') && state.orders.set('gift', { voucher: {} }), state);
export const shop = VERSION === '2' ? defineMachine({ ...rules, version: 2, upgrade: { from: first, migrate } }) : first;
`;

const directory = scratchDirectory();
export const OLD = await unpackBuild('protocol-1', directory);
export const PREVIOUS = await unpackBuild('protocol-2', directory);
export const APP_ENV = { ...SAMPLE_ENV, PAXMESH_MACHINES: join(directory, 'shop.mjs') };
writeFileSync(APP_ENV.PAXMESH_MACHINES, SOURCE);

export interface Shop {
  readonly orders: number;
  readonly refunded: number;
  readonly reminded: number;
}

type Reachable = Pick<NodeProcess, 'url'>;

export async function startOld(t: TestContext, { env, ...options }: ClusterOptions = {}): Promise<ProcessCluster> {
  const cluster = await ProcessCluster.start({ ...options, program: [OLD, 'serve'], env: { ...APP_ENV, ...env } });
  t.after(() => cluster.close());
  return cluster;
}

/** Starts a stopped node with a build, and only with these changes of the app. */
export function run(node: NodeProcess, build: string, settings: Readonly<Record<string, string>> = {}): void {
  node.program = [build, 'serve'];
  node.settings = { ...node.settings, CRASH: '', EDIT: '', VERSION: '', ...settings };
  node.start();
}

/** Converts the store of a stopped node into a new one, and switches the node to it if that succeeds. */
export async function convert(node: NodeProcess, env: Readonly<Record<string, string>> = {}): Promise<Ended> {
  const old = storeOf(node);
  const ended = await shell(`paxmesh convert --node ${node.id} --from ${old} --store ${inFiles(old)}`, [], {
    ...APP_ENV,
    ...env,
  });
  if (ended.status === 0) useStore(node, inFiles(old));
  else assert.ok(!existsSync(inFiles(old).slice('embedded:'.length)), 'a refused conversion writes nothing');
  return ended;
}

export async function call<Answer>({ url }: Reachable, line: string, body?: unknown, headers = {}): Promise<Answer> {
  const { status, answer } = await send(url, { line, body, headers });
  assert.ok(status < 300, `${line}: ${JSON.stringify(answer)}`);
  return answer as Answer;
}

export function command(node: Reachable, body: object, group = 'main', headers = {}): Promise<unknown> {
  return call(node, `POST /v1/groups/${group}/proposals`, body, { 'paxmesh-machine': 'shop', ...headers });
}

export function shopAt(node: Reachable, group = 'main'): Promise<Shop> {
  return call(node, `GET /v1/groups/${group}/machines/shop`);
}

export async function eventsAt({ url }: Reachable, stream: string, group = 'main'): Promise<readonly unknown[]> {
  const events: unknown[] = [];
  for (;;) {
    const { answer } = await send(url, { line: `GET /v1/groups/${group}/streams/${stream}?from=${events.length + 1}` });
    const { items = [] } = answer as { items?: readonly { value: unknown }[] };
    if (items.length === 0) return events;
    events.push(...items.map(({ value }) => value));
  }
}

export async function protocolAt(node: Reachable): Promise<number> {
  const { nodes } = await call<{ nodes: ClusterNode[] }>(node, 'GET /v1/cluster');
  return Math.max(...nodes.map(({ protocol }) => protocol?.used ?? 0));
}

/** Waits until every node of commit 5f8ffe5c has converted its groups, and has a checkpoint of that. */
export function untilConverted(node: Reachable): Promise<void> {
  return eventually('all machines are converted', async () => {
    const { nodes } = await call<{ nodes: ClusterNode[] }>(node, 'GET /v1/cluster');
    const isDone = ({ machineActivity }: GroupStatus) => (machineActivity['shop']?.migration ?? null) === null;
    return nodes.every(({ groups, protocol }) => protocol?.used === 2 && groups.every(isDone));
  });
}
