// An app with the options in its argument: see cli/local-apps.test.ts. It tells its parent its port, and answers with the tokens
// that its own routes got.
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { attach } from 'paxmesh';

const tokens: string[] = [];
const server = createServer(({ headers: { authorization } }, response) => {
  if (authorization !== undefined) tokens.push(authorization);
  response.end(JSON.stringify(tokens));
});
const node = await attach(server.listen(0), { timeoutMs: 60_000, ...JSON.parse(process.argv[2] ?? '{}') });
await node.whenReady();
process.send?.((server.address() as AddressInfo).port);
