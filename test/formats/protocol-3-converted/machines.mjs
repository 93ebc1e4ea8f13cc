// The app of a sample: one machine in each documented style. Each sample has its own copy of this file, which never changes, so
// that later builds must run the definitions as they were.
import { crc32 } from 'node:zlib';
import { defineMachine, reject } from 'paxmesh';

/** Shows the types that JSON would lose. */
function shown(value) {
  if (typeof value === 'bigint') return { bigint: String(value) };
  if (value === undefined) return { undefined: true };
  if (Object.is(value, -0)) return { number: '-0' };
  if (typeof value === 'number' && !Number.isFinite(value)) return { number: String(value) };
  if (value instanceof Date) return { Date: value.toISOString() };
  if (value instanceof Map || value instanceof Set) return { [value.constructor.name]: [...value].map(shown) };
  if (value instanceof Uint8Array) return { [value.constructor.name]: [...value] };
  if (Array.isArray(value) && Object.keys(value).length < value.length)
    return { sparse: shown({ ...value }), length: value.length };
  if (Array.isArray(value)) return value.map(shown);
  if (typeof value !== 'object' || value === null) return value;
  const members = Object.fromEntries(Object.entries(value).map(([name, each]) => [name, shown(each)]));
  return Object.getPrototypeOf(value) === null ? { dictionary: members } : members;
}

/** `apply` is one function, and the state is an array. */
export const notes = defineMachine({
  name: 'notes',
  initial: () => [],
  apply: (all, note, { instanceId, index, timeMs, wallMs, version }) =>
    all.push(note === 'context' ? { instanceId, index, timeMs, wallMs, version } : note),
  query: (all) => all,
});

/** `apply` and `query` are objects, and the state is a Map. */
export const ledger = defineMachine({
  name: 'ledger',
  initial: () => new Map(),
  apply: {
    open(balances, { account }) {
      if (balances.has(account)) reject(`${account} exists`, { balance: String(balances.get(account)) });
      balances.set(account, 0n);
    },
    book(balances, { account, amount }) {
      balances.set(account, balances.get(account) + BigInt(amount));
      return String(balances.get(account));
    },
  },
  query: {
    all: (balances) => shown(balances),
  },
});

/** The schema adds a default, and the state has every supported type. */
export const profiles = defineMachine({
  name: 'profiles',
  schema: {
    '~standard': {
      version: 1,
      vendor: 'sample',
      validate: (value) =>
        typeof value?.name === 'string' ? { value: { plan: 'free', ...value } } : { issues: [{ message: 'no name' }] },
    },
  },
  initial: () => ({ byName: {}, plans: new Set(), newest: null, edits: 0 }),
  apply(state, { name, plan }) {
    state.byName[name] ??= {
      born: new Date('1815-12-10'),
      id: 2n ** 70n + BigInt(state.edits),
      avatar: Uint8Array.of(0, 255, state.edits),
      salt: Buffer.from(name),
      nickname: undefined,
      scores: [0.1, -7, [true, null]],
      friends: new Map([[1, new Set(['zoë', '🙂'])]]),
      plans: [],
    };
    // `newest` and `byName` share an object, so a change through one must show in the other.
    state.newest?.plans.push(`before ${name}`);
    state.newest = state.byName[name];
    state.newest.plans.push(plan);
    state.plans.add(plan);
    return ++state.edits;
  },
  query: (state) => shown(state),
});

/** The state is a Set. `when` is a duration or a date, and with `stream` the timer appends an event. */
export const alarms = defineMachine({
  name: 'alarms',
  initial: () => new Set(),
  apply: {
    set(_rung, { name, when, stream, fires = 'ring' }, { setTimer }) {
      setTimer(name, typeof when === 'number' ? when : new Date(when), { type: fires, name, stream });
    },
    clear: (_rung, { name }, { clearTimer }) => clearTimer(name),
    ring(rung, { name, stream }, { append }) {
      rung.add(rung.has(name) ? `${name} again` : name);
      if (stream === undefined) return;
      append(stream, { name }, { metadata: { type: 'Rang' } });
      append(stream, name);
      append(`${stream}/bytes`, Uint8Array.of(0, 255));
    },
    crash(rung, { name, when }, { setTimer }) {
      rung.add(`${name} crashed`);
      if (when !== undefined) setTimer(name, when, { type: 'ring', name });
      throw new Error('a bug in the app');
    },
    refuse(_rung, { name }, { setTimer }) {
      setTimer(name, 0, { type: 'ring', name });
      reject(`${name} is refused`, { name });
    },
  },
  query: (rung) => [...rung].sort(),
});

function upgraded(name) {
  const first = defineMachine({
    name,
    initial: () => new Map(),
    apply: (guests, { seat, guest }) => guests.set(seat, guest).size,
    query: (guests) => shown(guests),
  });
  return defineMachine({
    name,
    version: 2,
    upgrade: {
      from: first,
      migrate: (guests) => ({ bookings: [...guests].map(([seat, guest]) => ({ seat, guest, version: 1 })) }),
    },
    initial: () => ({ bookings: [] }),
    apply: ({ bookings }, { seat, guest }, { version }) => bookings.push({ seat, guest, version }),
    query: (state) => state,
  });
}

/** One switches to version 2 before the checkpoint, and the other after it. */
export const [seats, tables] = [upgraded('seats'), upgraded('tables')];

/** Its commands run in protocol 1, so its rows come from the conversion. */
export const members = defineMachine({
  name: 'members',
  initial: () => ({ byName: new Map(), newest: null }),
  apply: {
    join(state, { name, expiresInMs }, { setTimer }) {
      state.newest = { name, since: new Date('2020-02-02'), visits: 0 };
      state.byName.set(name, state.newest);
      setTimer(name, expiresInMs, { type: 'leave', name });
    },
    visit: ({ newest }) => ++newest.visits,
    leave: ({ byName }, { name }) => byName.delete(name),
  },
  query: (state) => shown(state),
});

/** Has every form in which rows store a value. */
export const shapes = defineMachine({
  name: 'shapes',
  initial: () => ({ values: new Map(), tags: new Set(), cleared: new Map(), queue: [], essay: '', owner: null }),
  apply: {
    fill(state, { round }) {
      const sparse = [round];
      sparse[3] = undefined;
      state.owner = { round, visits: 0 };
      state.values.set(round, {
        numbers: [Number.NaN, -0, Number.POSITIVE_INFINITY, Number.NEGATIVE_INFINITY, -(2n ** 70n)],
        bytes: [Buffer.from(round), Uint8Array.of(0, 255)],
        nested: new Map([[new Date(0), new Set([undefined])]]),
        price: { $: 'Set', v: 5 },
        dictionary: Object.assign(Object.create(null), { round }),
        sparse,
        owner: state.owner,
      });
      for (const key of [round.length, BigInt(round.length), state.owner, null, true]) state.values.set(key, round);
      state.tags.add(round).add(state.owner).add('moved');
      for (const key of ['one', 'two']) state.cleared.set(`${round} ${key}`, 1);
      state.queue = Array.from({ length: 200 }, (_, number) => ({ round, number }));
      state.essay = `${round} ${'Grüße 🙂 '.repeat(200)}`;
    },
    /** The log gets patches of the queue and the essay. */
    edit(state, { round }) {
      state.queue.shift();
      state.queue[100].round = 'edited';
      state.queue.push({ round });
      state.essay = `${state.essay.slice(0, 500).toWellFormed()}${round}${state.essay.slice(500).toWellFormed()}`;
      state.cleared.clear();
      state.cleared.set(round, 'after the clear');
      state.tags.delete('moved');
      state.tags.add(`after ${round}`).add('moved');
      return ++state.owner.visits;
    },
  },
  query: (state) => shown(state),
});

/** Its timers fail until the year 2200. */
export const flaky = defineMachine({
  name: 'flaky',
  initial: () => new Set(),
  apply: {
    set: (_done, { name }, { setTimer }) => setTimer(name, 0, { type: 'attempt', name }),
    attempt(done, { name }, { wallMs }) {
      if (wallMs < Date.parse('2200-01-01')) throw new Error('a bug in the app');
      done.add(name);
    },
  },
  query: (done) => [...done].sort(),
});

const stuckRules = { name: 'stuck', initial: () => [], apply: (all, note) => all.push(note), query: (all) => all };

/** Its migration fails, so it stays in version 1. */
export const stuck = defineMachine({
  ...stuckRules,
  version: 2,
  upgrade: {
    from: defineMachine(stuckRules),
    migrate() {
      throw new Error('a bug in the migration');
    },
  },
});

/** A low-level machine with a binary snapshot, a digest and a timer. */
class Counter {
  name = 'counter';
  #sum = 0;
  dueAtMs = null;

  apply({ bytes }, { timeMs }) {
    const { add, doubleInMs, double } = JSON.parse(Buffer.from(bytes).toString());
    if (add < 0) return { rejected: 'the counter only grows' };
    if (double && this.dueAtMs !== null) [this.#sum, this.dueAtMs] = [2 * this.#sum, null];
    if (doubleInMs !== undefined) this.dueAtMs = timeMs + doubleInMs;
    this.#sum += add ?? 0;
    return { result: this.#sum };
  }

  due = () => ({ encoding: 'json', bytes: Buffer.from('{"double":true}') });
  query = () => ({ sum: this.#sum, dueAtMs: this.dueAtMs });
  snapshot = () => [Buffer.from(Float64Array.of(this.#sum, this.dueAtMs ?? -1).buffer)];
  digest = () => crc32(this.snapshot()[0]);

  async restore(parts) {
    const bytes = await joined(parts);
    return () => {
      this.#sum = bytes.readDoubleLE(0);
      this.dueAtMs = bytes.readDoubleLE(8) < 0 ? null : bytes.readDoubleLE(8);
    };
  }
}

export const counter = () => new Counter();

/** A low-level machine that takes any bytes, and has no digest. */
export function tape() {
  let all = Buffer.alloc(0);
  return {
    name: 'tape',
    apply({ bytes }) {
      all = Buffer.concat([all, bytes]);
      return { result: all.length };
    },
    query: () => all.toString('hex'),
    snapshot: () => [all.subarray(0, 1), all.subarray(1)],
    async restore(parts) {
      const restored = await joined(parts);
      return () => {
        all = restored;
      };
    },
  };
}

async function joined(parts) {
  const read = [];
  for await (const part of parts) read.push(part);
  return Buffer.concat(read);
}
