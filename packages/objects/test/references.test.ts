// Tests what references to shared objects and to the app's own objects do. See also programs.ts.
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { createTestNode } from 'paxmesh/test';
import { follow, Location } from '../src/update/parts.js';

// biome-ignore lint/suspicious/noExplicitAny: the objects have any members.
type Any = any;
describe('a reference to a part of a shared object', () => {
  test('cannot be changed, or searched, when another update has removed the part', async () => {
    await using node = await createTestNode();
    const tasks = node.shared('tasks', [{ id: 'A' }, { id: 'B' }, { id: 'C' }] as { id: string; done?: boolean }[]);
    const task = tasks[0] as { id: string; done?: boolean };
    const remove = () => node.update(() => tasks.splice(tasks.indexOf(task), 1).length);
    assert.equal(await remove(), 1);
    await assert.rejects(remove(), /look it up again/);
    await assert.rejects(
      node.update(() => {
        task.done = true;
      }),
      /look it up again/,
    );
    assert.deepEqual([task.id, tasks.includes(task), tasks.length], ['A', false, 2]);
    await node.update(() => {
      task.done = true;
      tasks.push(task);
    });
    assert.equal(tasks[2], task);
  });

  test('is also what update returns, and searches find it for an object that was stored', async () => {
    await using node = await createTestNode();
    const orders = node.shared<Record<string, { paid: boolean }>>('orders', {});
    const own = { paid: false };
    const order = await node.update(() => {
      orders['17'] = own;
      return own;
    });
    await node.update(() => {
      order.paid = true;
    });
    assert.deepEqual([orders['17'] === order, orders['17']?.paid], [true, true]);
    assert.deepEqual(own, { paid: false });
    const [line, others] = [node.shared<object[]>('line', [{}]), node.shared<object[]>('others', [{}])];
    const visitor = { name: 'ada' };
    await node.update(() => {
      line.unshift(visitor);
      others.push(visitor);
    });
    await node.update(() => line.reverse());
    assert.deepEqual([line.indexOf(visitor), others.indexOf(visitor)], [1, 1]);
    const remove = () => node.update(() => [line, others].map((each) => each.splice(each.indexOf(visitor), 1).length));
    assert.deepEqual(await remove(), [1, 1]);
    await assert.rejects(remove(), /look it up again/);
    assert.deepEqual([line.length, others.length], [1, 1]);
  });

  test('is found for an object that was stored in thousands of places, which takes little longer than for others', async () => {
    await using node = await createTestNode();
    const PLACES = 5000;
    const free = { guest: null };
    const fill = async (name: string, seat: () => object): Promise<[object[], number]> => {
      const seats = node.shared<object[]>(name, []);
      const start = process.cpuUsage();
      await node.update(() => {
        for (let place = 0; place < PLACES; place++) seats.push(seat());
      });
      return [seats, process.cpuUsage(start).user / 1000];
    };
    const [, othersMs] = await fill('others', () => ({ guest: null }));
    const [seats, sameMs] = await fill('same', () => free);
    assert(sameMs < 10 * othersMs, `${sameMs} ms, and ${othersMs} ms for others`);
    assert.deepEqual([seats.indexOf(free), seats.lastIndexOf(free)], [0, PLACES - 1]);
  });

  test('leaves an object of the app as it was, and stores what the function has made of it', async () => {
    await using node = await createTestNode();
    const carts = node.shared<Any>('carts', {});
    const cart = { items: ['apple'], note: 'old' } as Any;
    const seen = await node.update(() => {
      carts.a = cart;
      carts.a.items.push('pear');
      carts.a.items.reverse();
      delete carts.a.note;
      cart.total = cart.items.length;
      return [JSON.stringify(carts.a), carts.a.items.includes('pear')];
    });
    assert.deepEqual(seen, ['{"items":["pear","apple"],"total":2}', true]);
    assert.deepEqual(carts.a, { items: ['pear', 'apple'], total: 2 });
    assert.deepEqual(cart, { items: ['apple'], note: 'old', total: 2 });
    cart.total = 3;
    await node.update(() => {
      carts.a = cart;
    });
    assert.equal(carts.a.total, 3);
  });

  test('can be changed after its list was replaced by a copy', async () => {
    await using node = await createTestNode();
    const state = node.shared<Any>('state', {});
    await node.update(() => {
      state.tasks = Array.from({ length: 150 }, (_, id) => ({ id }));
    });
    const task = state.tasks[7];
    await node.update(() => {
      state.tasks.push({ id: 'last' });
      state.tasks = state.tasks.map((each: Any) => ({ ...each }));
    });
    await node.update(() => {
      state.tasks.unshift({ id: 'first' });
      state.tasks.find(({ id }: Any) => id === 7).done = true;
    });
    assert.deepEqual([state.tasks.length, state.tasks[8], task.done], [152, { id: 7, done: true }, true]);
  });

  test('follows when the initial value that it was read from gets into the state', async () => {
    await using node = await createTestNode();
    const define = () => node.shared('settings', { flags: { beta: false } });
    const { flags } = define();
    const others = define();
    await node.update(() => {
      others.flags.beta = true;
    });
    assert.equal(flags.beta, true);
    await node.update(() => {
      flags.beta = false;
    });
    assert.equal(others.flags.beta, false);
  });

  test('has members with any name', async () => {
    await using node = await createTestNode();
    const films = node.shared<Any>('films', {});
    const names = ['length', '__proto__', 'constructor', 'toString', 'valueOf', '', '1', '01', 'a/b~c'];
    const film = JSON.parse(`{${names.map((name) => `${JSON.stringify(name)}:{"length":120}`).join()}}`);
    await node.update(() => {
      films.a = film;
      films.a.title = 'A';
    });
    await Promise.all([
      node.update(() => {
        films.a.length = 90;
      }),
      node.update(() => {
        films.b = films.a;
        delete films.a;
        films.b.title = 'B';
      }),
    ]);
    assert.equal(await node.update(() => JSON.stringify(films.b)), JSON.stringify(films.b));
    assert.deepEqual(Object.keys(films.b).sort(), [...names, 'title'].sort());
    const lengths = names.map((name) => films.b[name].length);
    assert.deepEqual([films.b.length, ...lengths.slice(1)], [90, ...names.slice(1).map(() => 120)]);
    assert.equal(`${films.b}`, '[object Object]');
  });

  test('does what an object does, or says what to write instead', async () => {
    await using node = await createTestNode();
    const seats = node.shared<Any>('seats', { A1: { guest: 'ada' }, list: [1] });
    // biome-ignore lint/suspicious/noPrototypeBuiltins: apps call it.
    assert.deepEqual([seats.hasOwnProperty('A1'), seats.hasOwnProperty('A2')], [true, false]);
    assert.deepEqual([`${seats.A1}`, `${seats.list}`], ['[object Object]', '1']);
    for (const part of [seats, seats.list]) assert.throws(() => structuredClone(part), /pass its toJSON\(\)/);
    assert.throws(() => Object.freeze(seats), /cannot be frozen/);
    assert.deepEqual(Object.keys(seats), ['A1', 'list']);
  });

  test('never gives the state away', async () => {
    await using node = await createTestNode();
    const users = node.shared<Any>('users', { ada: { password: 'x', tags: [2, 1] } });
    await node.update(() => {
      users.eve = {};
    });
    delete users.toJSON().ada.password;
    JSON.stringify(users, (_name, value) => (Array.isArray(value) ? value.sort() : value));
    Object.getOwnPropertyDescriptor(users.ada, 'tags')?.value?.push(3);
    assert.throws(() => Object.freeze(users), /cannot be frozen/);
    assert.deepEqual(users.ada, { password: 'x', tags: [2, 1] });
  });

  test('follows a part that has moved many times, as in a line whose first element always goes to the end', () => {
    class Line extends Location {
      override now(): Location {
        return this;
      }
    }
    const source = null as never;
    const members: Record<string, Record<string, never>> = {};
    const line = new Line(source, members, null, 'line');
    const first = new Location(source, {}, line, '0');
    let last = first;
    for (let moves = 1; moves < 50_000; moves++) {
      const next = new Location(source, {}, line, String(moves));
      follow(new Map([[last.contents, next]]));
      last = next;
    }
    members[last.name] = last.contents as Record<string, never>;
    assert.equal(first.now(), last);
  });
});
