import { resolve } from 'node:path';
import { styleText } from 'node:util';
import { shellWord } from '../base/shell-word.js';
import { cleanPath } from '../node/config/clean.js';
import { DEFAULT_DATA } from '../node/config/default-data.js';
import { type Command, CommandFailed, parse, UsageError, wholeNumber } from './command.js';
import { DevCluster, type DevEvent } from './dev/cluster.js';
import { nodeSettings, tokenIn } from './dev/node-settings.js';
import { onParentKilled } from './dev/parent.js';

const NODES_MAX = 9;
const SAME_KEYPRESS_MS = 500;

export const dev: Command = {
  usage: [''],
  description: `Runs a whole cluster on this machine and restarts nodes that die. Ctrl-C stops everything but keeps
the data, so the same command continues where you left off. The nodes inherit settings from the
environment. Without PAXMESH_TOKENS, every user of this machine has access.`,
  options: {
    nodes: { type: 'string', value: 'N', default: '3', help: `number of nodes, up to ${NODES_MAX}` },
    port: {
      type: 'string',
      value: 'PORT',
      default: '7001',
      help: 'port of the first node; the others use the next ones',
    },
    data: { type: 'string', value: 'DIR', default: DEFAULT_DATA, help: 'data directory' },
    store: {
      type: 'string',
      value: 'KIND',
      default: 'embedded',
      help: 'embedded, or redis for a redis-server per node',
    },
    groups: { type: 'string', value: 'NAMES', help: 'groups of a new cluster besides main, separated by commas' },
    machines: { type: 'string', value: 'FILE', help: 'module that exports your own state machines' },
    json: { type: 'boolean', default: false, help: 'print events as JSON lines' },
  },
  examples: ['paxmesh dev --nodes 5'],

  async run(args) {
    const { values } = parse(args, this.options);
    const nodes = wholeNumber('--nodes', values['nodes'], 1, NODES_MAX);
    const port = wholeNumber('--port', values['port'], 1, 65_535 - NODES_MAX);
    const [data, store] = [cleanPath(String(values['data'])), String(values['store'])];
    if (store !== 'embedded' && store !== 'redis')
      throw new UsageError(`--store must be embedded or redis, not ${store}`);
    const settings = {
      ...nodeSettings(process.env),
      ...(typeof values['groups'] === 'string' ? { PAXMESH_GROUPS: values['groups'] } : {}),
      ...(typeof values['machines'] === 'string' ? { PAXMESH_MACHINES: resolve(cleanPath(values['machines'])) } : {}),
    };
    const toText = (event: DevEvent): string =>
      values['json'] === true ? JSON.stringify(event) : textOf(event, tokenIn(settings) !== null);
    let hasFailed = false;
    const cluster = new DevCluster({ nodes, port, data, store, settings }, (event) => {
      // Not `print`, because these texts have colors. The nodes have already escaped what they report.
      if (!hasFailed) process.stdout.write(`${toText(event)}\n`);
    });
    const stopped = stopOnSignal(cluster);
    try {
      await cluster.start();
    } catch (error) {
      hasFailed = true;
      await cluster.stop();
      throw new CommandFailed((error as Error).message);
    }
    await stopped;
  },
};

function stopOnSignal(cluster: DevCluster): Promise<void> {
  return new Promise((resolve) => {
    let askedAt: number | null = null;
    const stop = (): void => {
      // The terminal and npm both send the signal, so one keypress arrives twice.
      if (askedAt !== null && performance.now() - askedAt > SAME_KEYPRESS_MS) cluster.kill();
      askedAt ??= performance.now();
      void cluster.stop().then(resolve);
    };
    for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(signal, stop);
    onParentKilled(stop);
  });
}

/** Formats an event for the terminal. It never has a token, because the output can end up in a log. */
function textOf(event: DevEvent, needsToken: boolean): string {
  const time = new Date().toLocaleTimeString('en-GB');
  const name = 'node' in event ? styled('bold', event.node) : '';
  switch (event.type) {
    case 'starting': {
      const logs = event.store === 'redis' ? 'each with its own Redis' : 'with their logs in files';
      return `Paxmesh: ${event.nodes} nodes on this machine, ${logs} under ${event.data}\n`;
    }
    case 'up':
      return `  ${name}  ${styled('green', 'up')}      ${event.url}   pid ${event.pid}`;
    case 'ready':
      return welcome(event, needsToken);
    case 'master':
      return `${time}  group ${event.group}: ${event.master === null ? 'the master released its lease' : `${styled('bold', event.master)} is master`}`;
    case 'exited':
      return `${time}  ${name} ${styled('red', 'is gone')} (${event.why}); restarting it`;
    case 'back':
      return `${time}  ${name} ${styled('green', 'is back')}   pid ${event.pid}`;
    case 'note':
      return `${time}  ${name} ${styled(event.level === 'warn' ? 'yellow' : 'red', event.text)}`;
    case 'stopping':
      return `\n${time}  stopping; press Ctrl-C again to kill`;
    case 'stopped':
      return `${time}  stopped; the data is in ${event.data}, and ${again()} continues with it`;
  }
}

/** Returns plain text when the output is not a terminal, or NO_COLOR is set. */
function styled(format: Parameters<typeof styleText>[0], text: string): string {
  return process.stdout.isTTY && process.stdout.hasColors() ? styleText(format, text) : text;
}

/** Returns the command that the user typed. */
function again(): string {
  return process.env['npm_lifecycle_event'] === 'start' ? 'npm start' : 'the same command';
}

const OPEN = `
  The nodes need no token, so every user of this machine has access. Set PAXMESH_TOKENS to change that.
`;

const WITH_TOKEN = `
  Before you run these commands, export one of your tokens as PAXMESH_TOKEN.
`;

/** Every command must work in any folder, so none needs an installed package. */
function welcome(
  { urls, dashboard, master, pid, redisPort }: DevEvent & { readonly type: 'ready' },
  needsToken: boolean,
): string {
  const [url = ''] = urls;
  const other = urls[1] ?? url;
  const last = urls.at(-1) ?? url;
  const who = master === null ? 'There is no master yet' : `Node ${styled('bold', master)} is the master`;
  const curl = needsToken ? 'curl -H "Authorization: Bearer $PAXMESH_TOKEN"' : 'curl';
  const ask = `${curl} -w '\\n'`;
  const headers = needsToken ? ', { headers: { authorization: "Bearer " + process.env.PAXMESH_TOKEN } }' : '';
  const feed = `"${last.replace('http', 'ws')}/v1/groups/main/feed?from=earliest"${headers}`;
  const follow = `new WebSocket(${feed}).onmessage = ({ data }) => console.log(data)`;
  const stored = `
  Redis also has the members and the master:

    redis-cli -p ${redisPort} HMGET 'paxmesh:{main/a}:group:main' membership master
`;
  return `
  ${who}. The dashboard is at ${styled('bold', `${dashboard}/`)}

  Post a value to any node. When it responds, a majority has the value on disk:

    ${ask} -d '{"order":17}' ${url}/v1/groups/main/proposals

  Ask another one for the members and the master:

    ${ask} ${other}/v1/groups/main/members
    ${ask} ${other}/v1/groups/main/master

  Follow the log with curl, or over a WebSocket:

    ${curl} -N '${last}/v1/groups/main/events?from=earliest'
    node --experimental-websocket -e ${shellWord(follow)}

  Kill ${master === null ? 'a node' : 'the master'}, and post another value:

    kill -9 ${pid}
${redisPort === null ? '' : stored}${needsToken ? WITH_TOKEN : OPEN}
  API reference: ${url}/docs      Ctrl-C stops everything.
`;
}
