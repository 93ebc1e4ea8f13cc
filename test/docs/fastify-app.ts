// Runs examples/fastify.js, the server of the README, three times, and sends it an order.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { watched } from '../children.js';
import { cleanEnvironment, eventually } from '../cluster/node-process.js';
import { freePorts } from '../free-port.js';

/** `directory` is a place from which the program finds the packages that it imports. */
export async function runFastifyApp(directory: string): Promise<void> {
  const port = await freePorts(3);
  const source = readFileSync(new URL('examples/fastify.js', import.meta.resolve('#package.json')), 'utf8');
  const program = source.replaceAll(/:300([123])/g, (_, place) => `:${port + Number(place) - 1}`);
  mkdirSync(directory, { recursive: true });
  writeFileSync(join(directory, 'fastify.mjs'), program);
  const servers = ['a', 'b', 'c'].map((node, place) => {
    const options = { cwd: directory, env: cleanEnvironment(), stdio: 'inherit' } as const;
    return watched(spawn(process.execPath, ['fastify.mjs', node, String(port + place)], options));
  });
  const ended = servers.map((server) => once(server, 'exit'));
  try {
    await eventually('an order is committed', async () => {
      const headers = { 'content-type': 'application/json' };
      const order = { method: 'POST', headers, body: '{"order":17}' };
      const answer = await fetch(`http://127.0.0.1:${port}/orders`, order).catch(() => null);
      return answer?.status === 200 && /"instanceId":\d/.test(await answer.text());
    });
  } finally {
    for (const server of servers) server.kill('SIGKILL');
    await Promise.all(ended);
  }
}
