// A bank for kills.test.ts: moves money between accounts until its input ends, and prints the number of each transfer. With
// a fee, it's the next version, whose function differs.
import { createServer } from 'node:http';
import { shared, update } from '@paxmesh/objects';
import { attach, PaxmeshError } from 'paxmesh';

const [node = '', port = '', members = '', folder = '', fee = '0'] = process.argv.slice(2);
const life = `${node}-${process.pid}`;
const accounts = shared<Record<string, number>>('accounts', { ada: 100, bob: 100, eve: 100, kim: 100 });
const transfers = shared<Record<string, number>>('transfers', {});

let isOver = false;
process.stdin.on('end', () => {
  isOver = true;
});
process.stdin.resume();

const server = createServer((_request, response) => response.end(JSON.stringify([accounts, transfers])));
server.listen(Number(port), '127.0.0.1');
const attached = await attach(server, { node, members, store: `embedded:${folder}`, drainMs: 0 });
await attached.whenReady();
const names = Object.keys(accounts);
const pick = (): string => names[Math.floor(Math.random() * names.length)] as string;
while (!isOver) {
  const [from, to, amount] = [pick(), pick(), Math.ceil(Math.random() * 20)];
  const move = (): number => {
    if ((accounts[from] ?? 0) >= amount) {
      accounts[from] = (accounts[from] ?? 0) - amount;
      accounts[to] = (accounts[to] ?? 0) + amount - Number(fee);
      if (Number(fee) > 0) accounts.bank = (accounts.bank ?? 0) + Number(fee);
    }
    transfers[life] = (transfers[life] ?? 0) + 1;
    return transfers[life];
  };
  try {
    process.stdout.write(`${life} ${await update(move)}\n`);
  } catch (error) {
    if (!(error instanceof PaxmeshError)) throw error;
  }
}
process.stdout.write('over\n');
