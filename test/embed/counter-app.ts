// An app that counts its requests: see processes.test.ts. It tells its parent when it's ready.
import { createServer } from 'node:http';
import { attach, cluster } from 'paxmesh';

const [port = '', folder = '', role] = process.argv.slice(2);
const server = createServer(async (_request, response) => response.end(String(await cluster.kv.add('requests', 1))));
server.listen(Number(port), '127.0.0.1');
// A busy machine may stall for longer than the default of five seconds.
const options = { timeoutMs: 60_000, tokens: 'operator:admin:0123456789abcdef', dashboard: true };
const node = await attach(server, { store: `embedded:${folder}`, allowClusterWorker: role === 'worker', ...options });
await node.whenReady();
process.send?.('ready');
