// Checks what the servers of the app have recorded. Porcupine, the checker of etcd's own tests, decides whether there is an order in
// which all calls make sense (porcupine/main.go). Everything else is compared with the last state.
import assert from 'node:assert/strict';
import { execFile, spawnSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';

/** What a call does to the thing that it names. */
export type Kind = 'read' | 'write' | 'swap' | 'add' | 'append' | 'lock' | 'unlock';

export interface Details {
  readonly value?: string | number | null;
  readonly expected?: string | null;
  /** Whether a swap found the expected value. */
  readonly done?: boolean;
  readonly order?: string;
}

export type HistoryEvent =
  | ({
      readonly type: 'call';
      readonly op: string;
      readonly kind: Kind;
      readonly of: string;
      readonly at?: number;
    } & Details)
  | ({ readonly type: 'end'; readonly op: string } & Details)
  | { readonly type: 'none'; readonly op: string; readonly code: string | undefined }
  | { readonly type: 'problem'; readonly text: string };

/** What the app has in its state machine and its keys. */
export interface State {
  readonly registers: Record<string, string>;
  readonly orders: Record<string, string>;
  /** How often each order was paid. */
  readonly done: Record<string, number>;
  readonly sold: number;
}

export interface Operation extends Details {
  readonly by: string;
  readonly kind: Kind;
  readonly of: string;
  readonly call: number;
  /** Missing if it is unknown whether it took effect. */
  readonly return?: number;
}

export interface History {
  readonly operations: readonly Operation[];
  readonly problems: readonly string[];
}

export function readHistory(directory: string): History {
  const operations = new Map<string, Operation>();
  const problems: string[] = [];
  for (const file of readdirSync(directory)) {
    // A server that was killed may have left half a line.
    for (const line of readFileSync(join(directory, file), 'utf8').split('\n').slice(0, -1)) {
      const { by, at, type, ...event } = JSON.parse(line) as HistoryEvent & {
        readonly by: string;
        readonly at: number;
      };
      if (type === 'problem') problems.push((event as { readonly text: string }).text);
      else if (type === 'call')
        operations.set((event as Operation & { op: string }).op, { by, call: at, ...event } as never);
      else {
        const { op, ...details } = event as { readonly op: string } & Details;
        const operation = operations.get(op);
        assert.ok(operation !== undefined, `${op} ended without a beginning`);
        if (type === 'none') operations.delete(op);
        else operations.set(op, { ...operation, ...details, return: at });
      }
    }
  }
  const all = [...operations.values()];
  // A server that was killed while it had a lock has recorded no end. The lock ends at some time after that.
  const released = new Set(all.flatMap(({ kind, value }) => (kind === 'unlock' ? value : [])));
  const lost = all.flatMap(({ by, kind, of, value = null, return: end }): Operation[] => {
    return kind === 'lock' && end !== undefined && !released.has(value)
      ? [{ by, kind: 'unlock', of, value, call: end }]
      : [];
  });
  return { operations: [...all, ...lost], problems };
}

/** Throws if an acknowledged order is missing, if one wasn't paid exactly once, or if the servers disagree. */
export function checkStates({ operations, problems }: History, states: readonly State[]): void {
  const [state] = states;
  assert.ok(state !== undefined);
  assert.deepEqual(problems, []);
  for (const other of states) assert.deepEqual(other, state, 'all servers have the same state');
  for (const { kind, order = '', return: end } of operations) {
    if (kind === 'add' && end !== undefined)
      assert.ok(order in state.orders, `the acknowledged order ${order} is missing`);
  }
  const orders = Object.keys(state.orders);
  assert.equal(state.sold, orders.length, 'each order was counted once');
  const paid = Object.fromEntries(orders.map((order) => [order, 1]));
  assert.deepEqual(state.done, paid, 'each order was paid once, and only orders were');
}

const CHECKER = join(import.meta.dirname, '..', '..', '..', 'test', 'chaos', 'porcupine');

/** Why histories can't be checked on this machine, or null. */
export function missingGo(): string | null {
  const { error, status, stderr } = spawnSync('go', ['build', '-o', '/dev/null', '.'], {
    cwd: CHECKER,
    encoding: 'utf8',
  });
  if (error !== undefined) return 'go is missing: install it, or add --without-porcupine';
  return status === 0 ? null : `go can't build the checker: ${stderr.trim()}`;
}

/**
 * Rejects if no order of the operations explains their answers. It can take minutes, so it must not block this process, which
 * would then send its next requests on connections that the servers have closed.
 */
export async function checkOrder({ operations }: History, picture: string): Promise<void> {
  const input = operations.map((operation) => `${JSON.stringify(operation)}\n`).join('');
  const checked = promisify(execFile)('go', ['run', '.', picture], { cwd: CHECKER, maxBuffer: 2 ** 26 });
  checked.child.stdin?.end(input);
  await checked.catch(({ stdout, stderr }: { readonly stdout: string; readonly stderr: string }) =>
    assert.fail(`Porcupine finds no order for ${stdout}${stderr}; see ${picture}`),
  );
}
