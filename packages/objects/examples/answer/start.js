// Starts three servers, and restarts those that are killed. Its own port leads to a running one, like a load balancer.
import { spawn } from 'node:child_process';
import { connect, createServer } from 'node:net';
import { fileURLToPath } from 'node:url';

const port = Number(process.env.PORT ?? 3000);
const ports = { a: port + 1, b: port + 2, c: port + 3 };
const members = Object.entries(ports).map(([node, port]) => `${node}=http://127.0.0.1:${port}`);
const program = fileURLToPath(new URL('server.js', import.meta.url));
const RESTART_MS = 10_000; // enough for another server to take over

const servers = {};
let isStopping = false;

function start(node) {
  if (isStopping) return;
  servers[node] = spawn(process.execPath, [program, node, ports[node], members], { stdio: 'inherit' });
  servers[node].on('exit', () => setTimeout(start, RESTART_MS, node).unref());
}

function pass(visitor, [first, ...others]) {
  const server = connect(first, '127.0.0.1', () => {
    others = [];
    visitor.pipe(server).pipe(visitor);
  });
  server.on('error', () => (others.length > 0 ? pass(visitor, others) : visitor.destroy()));
  visitor.on('close', () => server.destroy());
}

const balancer = createServer((visitor) => {
  visitor.on('error', () => {}); // the visitor has left
  pass(visitor, Object.values(ports));
});
balancer.listen(port, '127.0.0.1', () => {
  for (const node of Object.keys(ports)) start(node);
  console.log(`open http://localhost:${port}`);
});

for (const signal of ['SIGINT', 'SIGTERM']) {
  process.on(signal, () => {
    isStopping = true;
    balancer.close();
    for (const server of Object.values(servers)) server.kill();
  });
}
