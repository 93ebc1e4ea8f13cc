// Moves money on three servers while they are killed and started again, each with a new version of the app.
// only in test:all, for a minute
import assert from 'node:assert/strict';
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { test } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import { watched } from '../../../test/children.js';
import { freePorts } from '../../../test/free-port.js';
import { scratchDirectory } from '../../../test/scratch.js';

const KILLS = 6;
const TRANSFERS = 20;
const SERVER = join(import.meta.dirname, 'bank-server.js');

type Bank = readonly [accounts: Record<string, number>, transfers: Record<string, number>];

test('money that is moved between accounts keeps its sum, and no confirmed transfer is lost', async () => {
  const directory = scratchDirectory();
  const port = await freePorts(3);
  const ids = ['a', 'b', 'c'];
  const members = ids.map((id, place) => `${id}=http://127.0.0.1:${port + place}`).join();
  /** The last confirmed transfer of each process. */
  const confirmed = new Map<string, number>();
  const over = new Set<string>();
  const start = (id: string, fee = 0): ChildProcess => {
    const args = [SERVER, id, String(port + ids.indexOf(id)), members, join(directory, id), String(fee)];
    const child = watched(spawn(process.execPath, args, { stdio: ['pipe', 'pipe', 'inherit'] }));
    let text = '';
    child.stdout.on('data', (part) => {
      const lines = `${text}${part}`.split('\n');
      text = lines.pop() ?? '';
      for (const line of lines) {
        const [life = '', number] = line.split(' ');
        if (life === 'over') over.add(id);
        else confirmed.set(life, Number(number));
      }
    });
    return child;
  };
  const servers = new Map(ids.map((id) => [id, start(id)] as const));
  const sum = () => [...confirmed.values()].reduce((one, other) => one + other, 0);
  const more = async (): Promise<void> => {
    for (const until = sum() + TRANSFERS; sum() < until; ) await pause(20);
  };
  await more();
  for (let kill = 0; kill < KILLS; kill++) {
    const id = ids[kill % 3] as string;
    const child = servers.get(id) as ChildProcess;
    child.kill('SIGKILL');
    await once(child, 'close');
    await more();
    servers.set(id, start(id, 1));
    await more();
  }
  for (const child of servers.values()) child.stdin?.end();
  while (over.size < 3) await pause(20);
  const read = async (place: number) => (await (await fetch(`http://127.0.0.1:${port + place}`)).json()) as Bank;
  let banks: readonly Bank[] = [];
  do banks = await Promise.all([0, 1, 2].map(read));
  while (new Set(banks.map((bank) => JSON.stringify(bank))).size > 1);
  const [[accounts, transfers]] = banks as [Bank];
  assert.equal(
    Object.values(accounts).reduce((one, other) => one + other),
    400,
  );
  assert.ok((accounts.bank ?? 0) > 0, 'the new version has never moved money');
  for (const [life, number] of confirmed) assert.ok((transfers[life] ?? 0) >= number, `${life} has lost a transfer`);
  for (const child of servers.values()) {
    child.kill('SIGKILL');
    await once(child, 'close');
  }
});
