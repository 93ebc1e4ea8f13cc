// Compares what functions do to shared objects with what they do to ordinary ones.

import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { FEATURES } from '../../../scripts/all-features.js';
import { TableState } from '../../../src/state/table-state.js';
import { feeding, hold, restore, resultOf } from '../../../test/state/feed.js';
import { define } from '../src/shared-functions.js';
import { wasRead } from '../src/state/paths.js';
import type { Members } from '../src/state/rows.js';
import { sharedIn } from '../src/state/shared-objects.js';
import type { Change } from '../src/state/update-command.js';
import type { Location, ObjectSource, View } from '../src/update/parts.js';
import { Transaction } from '../src/update/transaction.js';

// biome-ignore lint/suspicious/noExplicitAny: these functions walk through random states.
type Any = any;
type Work = (state: Any) => unknown;
const plain = (value: unknown): Any => JSON.parse(JSON.stringify(value));

interface Run {
  readonly results: unknown[];
  readonly changes: Change[];
  readonly reads: Set<string>;
}

const FAILURE = new Error('a function has failed');

/** The shared object `s`, with these contents. */
class Store implements ObjectSource {
  readonly store = new TableState(FEATURES);
  readonly objects = sharedIn(this.store);
  #instance = 0;
  readonly readVersion = () => 0;
  transaction: Transaction | null = null;
  /** The shared object. */
  readonly s: Any = define('s', {}, () => this);

  constructor(state: unknown) {
    this.apply([['s', plain(state)]], []);
  }

  get state(): Any {
    return this.objects.root['s'];
  }

  root(): Members {
    return this.objects.root;
  }

  view(location: Location): View {
    return new Transaction(this.objects.root).viewOf(location);
  }

  /** Runs functions without applying what they change. */
  run(...works: readonly Work[]): Run {
    const transaction = new Transaction(this.objects.root);
    this.transaction = transaction;
    const results = works.map((work) => {
      try {
        return transaction.call(() => work(this.s));
      } catch (error) {
        if (error === FAILURE) return null;
        throw error;
      }
    });
    const shown = plain(results.map((result) => result ?? null));
    const changes = plain(transaction.changes());
    this.transaction = null;
    return { results: shown, changes, reads: transaction.reads };
  }

  apply(changes: readonly Change[], reads: Iterable<string>): void {
    const command = { by: 'test', base: this.#instance, reads: [...reads], changes, jobs: [] };
    this.#instance += 1;
    assert.equal(resultOf(feeding('shared')(this.store, command, { instance: this.#instance })), null);
  }

  /** Returns the paths that count as changed. */
  changedBy(changes: readonly Change[]): readonly string[] {
    let changed: readonly string[] | null = [];
    const forget = this.objects.listen((paths) => {
      changed = paths;
    });
    this.apply(changes, []);
    forget();
    return changed;
  }
}

async function both(state: Any, work: Work): Promise<Change[]> {
  const expected = plain(state);
  const wanted = plain(work(expected) ?? null);
  const store = new Store(state);
  const { results, changes, reads } = store.run(work);
  assert.equal(JSON.stringify(store.state), JSON.stringify(state), 'the state stays untouched');
  assert.deepEqual(results, [wanted]);
  store.apply(changes, reads);
  assert.equal(JSON.stringify(store.state), JSON.stringify(expected), 'even in the order of names');
  const restored = new TableState(FEATURES);
  await restore(restored, await hold(store.store)(), { pieceBytes: 1 << 16 });
  assert.equal(JSON.stringify(sharedIn(restored).root), JSON.stringify(store.objects.root), 'a snapshot has all rows');
  assert.equal(restored.stateBytes, store.store.stateBytes);
  return changes;
}

describe('a transaction', () => {
  test('does what the function does to an ordinary object', async () => {
    const state = () => ({
      seats: { A1: 'ada', A2: 'bob' },
      list: [1, 2, 3, { n: 4 }],
      deep: { a: { b: { c: 1 } } },
      'a/b~c': {},
    });
    const cases: ((s: Any) => unknown)[] = [
      (s) => {
        s.seats.A3 = 'eve';
      },
      (s) => {
        delete s.seats.A1;
        s.seats.A1 = 'new';
      },
      (s) => {
        s.count = (s.count ?? 0) + 1;
        s.count++;
        return s.count;
      },
      (s) => s.list.push(5, 6),
      (s) => s.list.shift(),
      (s) => {
        s.list[3].n = 7;
        s.list.shift();
        s.list[2].n++;
        return s.list.map((x: Any) => x);
      },
      (s) => {
        s.list.unshift(0);
        s.list.at(-1).n = 9;
        return s.list.length;
      },
      (s) => s.list.splice(1, 2, { x: 1 }, { x: 2 }, 'y'),
      (s) => {
        const [x] = s.list.splice(-1);
        s.moved = x;
        x.n = 10;
      },
      (s) => {
        s.copy = s.deep.a;
        delete s.deep.a;
        s.copy.b.c = 5;
      },
      (s) => {
        const o: Any = { a: 1 };
        s.fresh = o;
        o.a = 2;
        s.fresh.b = 3;
      },
      (s) => {
        s.list = s.list.filter((x: Any) => x !== 2);
      },
      (s) => {
        s.list.sort((a: Any, b: Any) => (b.n ?? b) - (a.n ?? a));
      },
      (s) => {
        s.list.reverse();
        s.list.find((x: Any) => x.n === 4).n = 11;
      },
      (s) => {
        s.list.length = 1;
      },
      (s) => {
        s['a/b~c']['x/y'] = 1;
        return Object.keys(s['a/b~c']);
      },
      (s) => {
        Object.assign(s.seats, { A2: 'x', Z: 'z' });
        return Object.entries(s.seats);
      },
      (s) => {
        s.spread = { ...s.seats, A1: 1 };
        return 'A1' in s.seats && Object.hasOwn(s.seats, 'A2') && !('x' in s.seats);
      },
      (s) => {
        for (const name in s.seats) s.seats[name] = s.seats[name].toUpperCase();
        return Object.values(s.seats).join();
      },
      (s) => {
        const { A1, ...rest } = s.seats;
        s.seats = rest;
        return [A1, rest];
      },
      (s) => {
        s.seats.A1 = undefined;
      },
      (s) => {
        s.deep.a.b.list = [[1], [2]];
        s.deep.a.b.list[0].push(3);
        return s.deep.a.b.list.flat();
      },
      (s) => s.list.includes(2) && s.list.indexOf(s.list[3]),
      (s) => {
        s.list.push(s.list[3]);
        s.list.at(-1).n = 99;
        s.list.pop();
      },
    ];
    for (const work of cases) await both(state(), work);
  });

  let seed = 7;
  const random = (n: number) => {
    seed = (seed * 48271) % 2147483647;
    return seed % n;
  };
  const make = (depth: number): Any => {
    const kind = random(depth > 2 ? 1 : 3);
    if (kind === 0) return random(50);
    if (kind === 1) return Array.from({ length: random(4) }, () => make(depth + 1));
    return Object.fromEntries(Array.from({ length: random(4) }, () => [`k${random(6)}`, make(depth + 1)]));
  };
  /** Returns a function that does the same each time, depending on what it finds. */
  const randomWork = (steps: number): ((state: Any) => unknown) => {
    const script = Array.from({ length: steps }, () => [random(1e6), random(1e6), random(12), make(1)] as const);
    return (state) => {
      let seen = 0;
      for (const [walk, place, what, value] of script) {
        let at: Any = state;
        for (let w = walk; w > 3; w = Math.floor(w / 3)) {
          // Reads nothing but the way, because what a function reads can't change unnoticed.
          const part = Array.isArray(at)
            ? at[w % Math.max(1, at.length)]
            : (at[`k${w % 6}`] ?? at['abc'[w % 3] as string]);
          if (typeof part === 'object' && part !== null) at = part;
        }
        const given = typeof value === 'number' ? value + seen : plain(value);
        if (Array.isArray(at)) {
          if (what === 0) at.push(given);
          else if (what === 1) at.shift();
          else if (what === 2) at.splice(place % (at.length + 1), place % 3, given);
          else if (what === 3 && at.length > 0) at[place % at.length] = given;
          else if (what === 4) at.reverse();
          else if (what === 5) at.pop();
          else if (what === 6 && at.length > 0) at.push(at.shift());
          else if (what === 7 && at.length > 0) at.unshift(...at.splice(place % at.length, 1));
          else if (what === 8) at.unshift(given);
          else seen += at.length;
        } else {
          const name = `k${place % 6}`;
          if (what < 3) at[name] = given;
          else if (what < 5) delete at[name];
          else if (what < 8) at[name] = (typeof at[name] === 'number' ? at[name] : 0) + 1;
          else if (typeof at[name] === 'number') seen += at[name];
        }
      }
      return seen;
    };
  };
  const randomState = () => ({
    a: make(0),
    b: make(0),
    c: [make(0), { k0: 1 }, { k1: 1 }, { k2: [{ k3: 5 }] }, { k1: 2 }],
  });

  test('random changes', async () => {
    for (let round = 0; round < 1000; round++) await both(randomState(), randomWork(1 + random(6)));
  });

  test('functions that do not conflict have the same result as one after the other', () => {
    let passed = 0;
    for (let round = 0; round < 3000; round++) {
      const state = randomState();
      const works: Work[] = [randomWork(1 + random(3)), randomWork(1 + random(3))];
      const store = new Store(state);
      const [first, second] = works.map((work) => store.run(work)) as [Run, Run];
      const changed = store.changedBy(first.changes);
      if (changed.length === 0 || changed.some((path) => wasRead(path, second.reads))) continue;
      passed++;
      store.apply(second.changes, second.reads);
      const expected = plain(state);
      const results = works.map((work) => plain(work(expected) ?? null));
      assert.deepEqual([store.state, second.results[0]], [plain(expected), results[1]]);
    }
    assert.ok(passed > 300, String(passed));
  });

  test('several functions have the same result as one after the other, even if some throw', () => {
    for (let round = 0; round < 300; round++) {
      const expected = randomState();
      const store = new Store(expected);
      const works = Array.from({ length: 4 }, () => ({ work: randomWork(1 + random(3)), fails: random(3) === 0 }));
      const { changes, reads } = store.run(
        ...works.map(({ work, fails }) => (state: Any) => {
          const result = work(state);
          if (fails) throw FAILURE;
          return result;
        }),
      );
      for (const { work, fails } of works) if (!fails) work(expected);
      store.apply(changes, reads);
      assert.deepEqual(store.state, plain(expected));
    }
  });

  test('changes only what is different', () => {
    const list = Array.from({ length: 10_000 }, (_, at) => at);
    const changes = (work: Work) => new Store({ list, one: { a: 1, b: [1, 2] } }).run(work).changes;
    assert.deepEqual(
      changes((s) => s.list.push(7)),
      [['s/list/10000', 7]],
    );
    assert.deepEqual(
      changes((s) => s.list.shift()),
      [['s/list/0']],
    );
    assert.deepEqual(
      changes((s) => s.list.splice(5, 1, 'x')),
      [['s/list/5', 'x']],
    );
    assert.deepEqual(
      changes((s) => s.list.splice(5, 0, 'x')),
      [['s/list/4.5', 'x']],
    );
    assert.deepEqual(
      changes((s) => {
        s.list = s.list.filter((item: number) => item !== 7 && item !== 70);
      }),
      [['s/list/7'], ['s/list/70']],
    );
    assert.deepEqual(
      changes((s) => {
        s.list = [...s.list, 'x'];
      }),
      [['s/list/10000', 'x']],
    );
    const names = Object.fromEntries(Array.from({ length: 100 }, (_, at) => [`n${at}`, at]));
    assert.deepEqual(
      new Store({ names }).run((s) => {
        s.names = { ...s.names, n5: 'x' };
      }).changes,
      [['s/names/n5', 'x']],
    );
    assert.deepEqual(
      changes((s) => {
        s.one = { a: 1, b: [1, 2] };
      }),
      [],
    );
    assert.deepEqual(
      changes((s) => {
        s.one.b[1] = 3;
      }),
      [['s/one/b/1', 3]],
    );
  });

  test('an array that grows in the middle again and again keeps its order', () => {
    const expected = { list: ['a', 'b'] };
    const store = new Store(expected);
    for (let round = 0; round < 2000; round++) {
      const work = ({ list }: Any) => list.splice(1, 0, round);
      work(expected);
      const { changes, reads } = store.run(work);
      store.apply(changes, reads);
    }
    assert.deepEqual(store.state, expected);
  });

  test('refuses what is not JSON', () => {
    const cycle: Any = {};
    cycle.self = cycle;
    for (const [value, text] of [
      [new Date(), 'a Date'],
      [new Map(), 'a Map'],
      [Number.NaN, 'NaN'],
      [() => 1, 'a function'],
      [[1, undefined], 'undefined'],
      [new (class Seat {})(), 'a Seat'],
      [cycle, 'contains itself'],
    ] as const) {
      assert.throws(
        () =>
          new Store({}).run((s) => {
            s.a = value;
          }),
        { message: new RegExp(text) },
      );
    }
    assert.throws(
      () =>
        new Store({ list: [] }).run((s) => {
          s.list[3] = 1;
        }),
      /no empty places/,
    );
  });

  test('conflicts only with what was read', () => {
    const state = { seats: { A1: 'ada', A2: 'bob' }, list: [{ n: 1 }, { n: 2 }] };
    /** Returns whether `one` must run again after `two`. */
    const clash = (one: Work, two: Work): boolean => {
      const store = new Store(state);
      const { reads } = store.run(one);
      return store.changedBy(store.run(two).changes).some((path) => wasRead(path, reads));
    };
    const book = (seat: string) => (s: Any) => {
      s.seats[seat] ??= 'x';
    };
    const count = (s: Any) => Object.keys(s.seats).length;
    const rename = (s: Any) => {
      s.seats.A1 = 'eve';
    };
    const add = (at: number) => (s: Any) => s.list[at].n++;
    assert.equal(clash(book('B1'), book('B2')), false);
    assert.equal(clash(book('B1'), book('B1')), true);
    assert.equal(clash(count, book('B1')), true);
    assert.equal(clash(count, rename), false);
    assert.equal(
      clash(
        (s) => s.seats.A1,
        (s) => {
          s.seats = {};
        },
      ),
      true,
    );
    assert.equal(clash(add(0), add(1)), false);
    assert.equal(
      clash(add(0), (s) => s.list.shift()),
      true,
    );
    assert.equal(
      clash(
        (s) => s.list.push(1),
        (s) => s.list.push(2),
      ),
      true,
    );
    assert.equal(
      clash((s) => JSON.stringify(s), add(1)),
      true,
    );
    // What it stores again must still be the same.
    const filter = (s: Any) => {
      s.list = s.list.filter(() => true);
    };
    assert.equal(clash(filter, add(1)), true);
  });

  test('a long list of reads is cut short', () => {
    const seats = Object.fromEntries(Array.from({ length: 3000 }, (_, at) => [`A${at}`, { guest: 'ada' }]));
    const { reads } = new Store({ seats, film: 'M', price: 9 }).run((s) => {
      return [s.film, Object.values(s.seats).filter(({ guest }: Any) => guest === 'bob').length];
    });
    assert.ok(reads.size < 10, String(reads.size));
    const paths = ['s/seats/A5', 's/seats/A99/guest', 's/seats/B1', 's/seats', 's', 's/film', 's/price', 'other'];
    assert.deepEqual(
      paths.map((path) => wasRead(path, reads)),
      [true, true, true, true, true, true, false, false],
    );
  });
});
