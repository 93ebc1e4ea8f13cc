// Transfers never change the sum of all accounts, and each has its effect once. A refused transaction has none.
import { PaxmeshError } from '../../../packages/client/src/index.js';
import type { Workload } from '../scene.js';

const ACCOUNTS = ['account/a', 'account/b', 'account/c', 'account/d'];
const START = 100;
const SUM = ACCOUNTS.length * START;

export const money: Workload = async (scene) => {
  const { random } = scene;
  const made = { atLeast: 0, atMost: 0 };
  const check = (accounts: readonly number[]): void => {
    const sum = accounts.reduce((all, one) => all + one, 0);
    scene.check(sum === SUM, `the accounts have ${sum} together, not ${SUM}`, 'account/');
  };
  await scene.ask(async ({ kv }) => {
    await kv.update(ACCOUNTS, () => ACCOUNTS.map(() => START), { timeoutMs: 60_000 });
  });

  scene.clients(3, 'payer', async ({ kv }) => {
    const [from, to, amount] = [random.below(ACCOUNTS.length), random.below(ACCOUNTS.length), 1 + random.below(50)];
    try {
      await kv.update<number[]>(['transfers', ...ACCOUNTS], (values) => {
        const [transfers = 0, ...accounts] = values as number[];
        check(accounts);
        accounts[from] = (accounts[from] ?? 0) - amount;
        accounts[to] = (accounts[to] ?? 0) + amount;
        return [transfers + 1, ...accounts];
      });
      made.atLeast += 1;
      made.atMost += 1;
    } catch (error) {
      if (error instanceof PaxmeshError && error.outcome === 'unknown') made.atMost += 1;
      throw error;
    }
  });
  scene.clients(1, 'forger', async (paxmesh) => {
    const credit = paxmesh.transact().add(ACCOUNTS[random.below(ACCOUNTS.length)] as string, 1);
    // The limit refuses the transaction after it has added to the account.
    await credit
      .add('limit', 1, { max: 0 })
      .commit()
      .catch((error: PaxmeshError) => {
        if (error.code !== 'precondition-failed') throw error;
      });
  });
  scene.clients(2, 'auditor', async ({ kv }) => {
    const accounts: number[] = [];
    for await (const { value } of kv.list<number>('account/')) accounts.push(value);
    check(accounts);
  });
  await scene.quiet();
  const transfers = (await scene.ask(({ kv }) => kv.get<number>('transfers'))) ?? 0;
  const { atLeast, atMost } = made;
  scene.check(
    atLeast <= transfers && transfers <= atMost,
    `${transfers} transfers were made, not ${atLeast} to ${atMost}`,
    'transfers',
  );
};
