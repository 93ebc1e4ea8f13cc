// The command `paxmesh machines`.
// only in test:all
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { defineMachine } from 'paxmesh';
import { paxmesh } from '../cluster/command.js';
import { host } from '../embed/hosts.js';

const seats = defineMachine({
  name: 'seats',
  initial: () => ({ sold: 0, bookings: new Map<string, { at: Date }>() }),
  apply: {
    book(state, { seat }: { seat: string }, { setTimer }) {
      state.bookings.set(seat, { at: new Date(0) });
      setTimer('again', new Date('2200-01-01'), { type: 'book', seat });
      return ++state.sold;
    },
  },
  query: { year: ({ bookings }, { seat }: { seat: string }) => bookings.get(seat)?.at.getUTCFullYear() ?? null },
});

test('an admin lists, reads, repairs and drops, and keys stay text', async () => {
  const app = await host({ machines: [seats] }, { forceCloseConnections: true });
  const url = await app.listen({ port: 0, host: '127.0.0.1' });
  await app.paxmesh.whenReady();
  for (const seat of ['B\n\u001b[2J\u202e', 'A1']) await app.paxmesh.machine(seats).propose({ type: 'book', seat });
  const run = async (line: string, input = '') => {
    const { status, stdout, stderr } = await paxmesh(['machines', ...line.split(' '), '--url', url], { input });
    return status === 0 ? stdout : `${status} ${stderr}`;
  };
  const at = '{"at":{"$":"Date","v":"1970-01-01T00:00:00.000Z"}}';
  const odd = '"B\\n\\u001b[2J\\u202e"';
  assert.match(
    await run('list'),
    /^seats: version 1, 4 rows, .*, 1 timer\n {2}sold +value, .*\n {2}bookings +Map with 2 entries/,
  );
  assert.equal(await run('rows seats'), 'sold 2\nbookings (Map with 2 entries)\n');
  assert.equal(await run('rows seats bookings'), `${odd} ${at}\nA1 ${at}\n`);
  assert.equal(JSON.parse(await run('rows seats bookings --prefix A --json')).key, 'A1');
  assert.equal(await run('get seats bookings A1'), `${at}\n`);
  assert.equal(typeof JSON.parse(await run('get seats bookings A1 --json')).etag, 'string');
  assert.match(await run('get seats bookings A'), /^3 .*has no key "A"/);
  assert.match(await run('get seats sold A1'), /^1 .*has no keys/);
  assert.match(
    await run('timers seats'),
    /^2200-01-01T00:00:00.000Z again {"type":"book","seat":"A1"} \(in \d+ days\)\n$/,
  );
  assert.match(
    await run('put seats bookings A1 -', `\ufeff${at.replace('1970', '2030')}\r\n`),
    /^put bookings A1 in instance/,
  );
  assert.equal(await run('query seats {"type":"year","seat":"A1"}'), '2030\n');
  assert.match(await run(`delete seats bookings ${odd}`), /^deleted/);
  assert.match(await run('put seats old -1'), /^3 .*no field old.*pass --create/);
  await run('put seats old -1 --create');
  assert.match(await run('drop seats old'), /^1 .*add --confirm old/);
  assert.match(await run('drop seats old --confirm old --json'), /^{"instanceId":\d+/);
  assert.equal(await run('rows seats'), 'sold 2\nbookings (Map with 1 entry)\n');
});

test('a mistyped command says what to type instead', async () => {
  const run = async (line: string) => {
    const { status, stderr } = await paxmesh(['machines', ...line.split(' ')]);
    return `${status} ${stderr}`;
  };
  assert.match(await run('query seats year'), /^2 .*write '{"type":"year"}' for a named query/);
  assert.match(await run('put seats bookings A1'), /^2 .*if it is a key, add the value after it/);
  assert.match(
    await run('set seats sold 1'),
    /^2 paxmesh: unknown action set; machines has list, query, rows, get, put/,
  );
  assert.match(await run('lst'), /^2 .*did you mean list/);
});
