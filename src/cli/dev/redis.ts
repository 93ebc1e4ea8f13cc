// Starts a redis-server for one node of `paxmesh dev`. It ignores Ctrl-C, so that the node can write until it has stopped.
import { type ChildProcess, spawn } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import { createConnection } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';

const READY_MS = 20_000;
const POLL_MS = 50;

/** Resolves when the server accepts connections. */
export async function startRedis(port: number, directory: string): Promise<ChildProcess> {
  mkdirSync(directory, { recursive: true, mode: 0o700 });
  const args = ['--port', String(port), '--bind', '127.0.0.1', '--dir', directory, '--save', ''];
  const durable = ['--appendonly', 'yes', '--appendfsync', 'always', '--no-appendfsync-on-rewrite', 'no'];
  const strict = ['--aof-load-truncated', 'no', '--maxmemory-policy', 'noeviction'];
  const server = process.env['REDIS_SERVER'] ?? 'redis-server';
  const child = spawn(server, [...args, ...durable, ...strict], { stdio: 'ignore', detached: true });
  const failed = new Promise<never>((_, reject) => {
    child.once('error', () =>
      reject(new Error(`cannot run ${server}; install it (apt-get install redis-server), or set REDIS_SERVER`)),
    );
    child.once('exit', (code, signal) => {
      reject(new Error(`redis-server on port ${port} ended with ${signal ?? `status ${code}`}; see ${directory}`));
    });
  });
  await Promise.race([failed, untilListening(port, directory)]);
  // The caller handles an exit after this point.
  failed.catch(() => undefined);
  return child;
}

async function untilListening(port: number, directory: string): Promise<void> {
  const until = Date.now() + READY_MS;
  while (Date.now() < until) {
    const open = await new Promise<boolean>((resolve) => {
      const socket = createConnection({ port, host: '127.0.0.1' }, () => resolve(true));
      socket.on('error', () => resolve(false));
      socket.on('connect', () => socket.destroy());
    });
    if (open) return;
    await pause(POLL_MS);
  }
  throw new Error(
    `redis-server on port ${port} does not answer after ${READY_MS / 1000} s; see its files in ${directory}`,
  );
}
