// One of the shop's servers: node dist/examples/ticket-shop/main.js a
import Fastify from 'fastify';
import { paxmesh } from 'paxmesh';
import { sendEmails } from './emails.js';
import { routes } from './routes.js';
import { shop } from './shop.js';

const [node] = process.argv.slice(2);
const {
  MEMBERS = 'a=http://127.0.0.1:3001,b=http://127.0.0.1:3002,c=http://127.0.0.1:3003',
  MAIL_URL = 'http://127.0.0.1:8025',
  CLUSTER_SECRET,
  TOKENS,
} = process.env;

const app = Fastify({ logger: { level: 'warn' } });
await app.register(paxmesh, {
  node,
  members: MEMBERS,
  clusterSecret: CLUSTER_SECRET,
  tokens: TOKENS,
  store: `embedded:.paxmesh/ticket-shop/${node}`,
  machines: [shop],
  // The node has stopped for good, so let systemd or Kubernetes start a new process.
  onFatal: () => process.exit(1),
});
await app.register(routes, { paxmesh: app.paxmesh });
// For Prometheus. Keep this route off the internet.
app.get('/metrics', () => app.paxmesh.metrics());

const { hostname, port } = new URL(app.paxmesh.url);
await app.listen({ host: hostname, port: Number(port) });
// Closing waits for running requests and emails, and hands over the master role to another server.
for (const signal of ['SIGTERM', 'SIGINT']) process.once(signal, () => app.close());
await sendEmails(app.paxmesh, MAIL_URL);
