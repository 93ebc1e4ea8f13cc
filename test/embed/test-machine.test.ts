// only in test:all
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { createInterface } from 'node:readline/promises';
import { Readable } from 'node:stream';
import { buffer, text } from 'node:stream/consumers';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { deserialize, serialize } from 'node:v8';
import { ClassicLevel } from 'classic-level';
import { jsonDraft, type StateMachine } from '../../src/state/state-machine.js';
import { testMachine } from '../../src/test.js';

const ROOT = join(import.meta.dirname, '..', '..', '..');
const COMMANDS = ['tea', 'café', 'milk', 'rum'];
const textOf = (bytes: Uint8Array) => Buffer.from(bytes).toString();

interface List extends StateMachine {
  items: unknown[];
}
/** Careless machines break the types, too. */
type Members = { [Name in keyof StateMachine]?: unknown } & ThisType<List>;
type Command = { readonly bytes: Uint8Array };
type Parts = AsyncIterable<Uint8Array>;
type Agreed = { readonly version: number };

/** Returns a function that creates a correct machine, except for these members. */
function list(members: Members = {}): () => StateMachine {
  const correct: Members = {
    name: 'list',
    apply({ bytes }: Command) {
      return { result: this.items.push(textOf(bytes)) };
    },
    query() {
      return this.items;
    },
    snapshot() {
      return [Buffer.from(JSON.stringify(this.items))];
    },
    ...restoring(async (parts) => JSON.parse(await text(parts))),
  };
  return () => ({ ...correct, ...members, items: [] }) as List;
}

function restoring(read: (parts: Parts, list: List, agreed: Agreed) => Promise<unknown[]>): Members {
  return {
    async restore(parts: Parts, agreed: Agreed) {
      const items = await read(parts, this, agreed);
      return () => {
        this.items = items;
      };
    },
  };
}

/** Adds what `itemOf` returns for a command. */
function adding(itemOf: (item: string, list: List, agreed: Agreed) => unknown): Members {
  return {
    apply({ bytes }: Command, agreed: Agreed) {
      return { result: this.items.push(itemOf(textOf(bytes), this, agreed)) };
    },
  };
}

function fail(): never {
  throw new Error('no way');
}

const BARE = { query: undefined, snapshot: undefined, restore: undefined };
const LINES = restoring(async (parts) => (await text(parts)).split('\n').slice(0, -1));
const HALFWAY = adding((item, { items }) => (item === 'rum' ? items.push(item) && fail() : item));
/** Each tick is an item, and moves the timer ahead by a minute. */
function ticking(members: Members = {}, msOf = (ticks: number) => 60_000 * (ticks + 1)): () => StateMachine {
  const create = list({ due: () => jsonDraft('tick'), ...members });
  return () => {
    const machine = create() as List;
    const get = () => msOf(machine.items.filter((item) => `${item}`.includes('tick')).length);
    return Object.defineProperty(machine, 'dueAtMs', { get });
  };
}
const SCRATCH = Buffer.alloc(1000);

const CORRECT: Record<string, Members> = {
  'has only apply': BARE,
  'throws before it changes anything': adding((item) => (item === 'rum' ? fail() : item)),
  'reads the clock without an effect': adding((item) => (Date.now() + Math.random() > 0 ? item : null)),
  'answers with the time': { query: () => Date.now() },
  'refuses unknown queries': { query: fail },
  'decides in beforePropose': { beforePropose: () => jsonDraft([randomUUID(), Date.now()]) },
  'changes and keeps its input': {
    ...BARE,
    apply({ bytes }: Command) {
      return { result: this.items.push(bytes.reverse()) };
    },
  },
  'reuses a chunk': {
    *snapshot() {
      for (const item of this.items) yield SCRATCH.subarray(0, SCRATCH.write(`${item}\n`));
    },
    ...LINES,
  },
  'uses v8.serialize': {
    ...adding((item) => item.length / 2),
    snapshot() {
      return [serialize(this.items)];
    },
    ...restoring(async (parts) => deserialize(await buffer(parts))),
  },
  'sets a timer that leaves the state alone': adding((item) => setTimeout(() => {}, 1) && item),
  'has a shadow': { shadow: list() },
  'writes the date into its snapshot': {
    snapshot() {
      return [Buffer.from(JSON.stringify([new Date().toDateString(), this.items]))];
    },
    ...restoring(async (parts) => JSON.parse(await text(parts))[1]),
  },
  'restores its rows in another order': {
    query: undefined,
    ...restoring(async (parts) => JSON.parse(await text(parts)).reverse()),
  },
  'has an async snapshot': {
    async *snapshot() {
      for (const item of [...this.items]) yield await turn(Buffer.from(`${item}\n`));
    },
    ...LINES,
  },
  'changes its rule and its snapshot with the version': {
    version: 2,
    ...adding((item, _, { version }) => (version >= 2 ? item.toUpperCase() : item)),
    digest: ({ version }: Agreed) => version,
    snapshot({ version }: Agreed) {
      return [Buffer.from(JSON.stringify(version >= 2 ? { items: this.items } : this.items))];
    },
    ...restoring(async (parts, _, { version }) => {
      const read = JSON.parse(await text(parts));
      return version >= 2 ? read.items : read;
    }),
  },
};

for (const [what, members] of Object.entries(CORRECT)) {
  test(`testMachine accepts a machine that ${what}`, () => testMachine(list(members), COMMANDS));
}

test('testMachine accepts a timer that repeats', () => testMachine(ticking(), COMMANDS));

let outside = 0;

/** Each with the problem and the command that the error must name. */
const CARELESS: Record<string, readonly [Members | (() => StateMachine), string, string]> = {
  'stores the year': [
    adding((item) => (item === 'milk' ? new Date().getFullYear() : item)),
    'apply is not deterministic',
    'command 3 of 4, milk',
  ],
  'shows the time only in its snapshot': [{ ...adding(Date.now), query: undefined }, 'not deterministic', 'tea'],
  'makes a rare random choice': [adding(() => Math.random() < 0.001), 'not deterministic', 'tea'],
  'returns a random result': [{ ...BARE, apply: () => ({ result: randomUUID() }) }, 'not deterministic', 'tea'],
  'counts outside of itself': [adding(() => outside++), 'not deterministic', 'tea'],
  'reads the clock in its old rule': [
    { version: 2, ...adding((item, _, { version }) => (version < 2 ? Date.now() : item)) },
    'not deterministic',
    'tea, with version 1',
  ],
  'reads the clock when its timer fires': [
    ticking(adding((item) => (item === '"tick"' ? `tick ${Date.now()}` : item))),
    'not deterministic',
    'the command of due',
  ],
  'uses the time zone': [adding(() => new Date(0).getHours()), 'not deterministic', 'tea'],
  'sets a timer': [
    adding((item, { items }) => setTimeout(() => items.pop(), 900_000).unref() && item),
    'sets a timer',
    'tea',
  ],
  'takes dueAtMs from the wall clock': [ticking({}, () => Date.UTC(2030, 0)), 'dueAtMs is wrong', 'tea'],
  'has dueAtMs as a method': [{ dueAtMs: () => 1, due: () => jsonDraft('tick') }, 'dueAtMs is wrong', 'tea'],
  'has dueAtMs without due': [{ dueAtMs: 1000 }, 'dueAtMs is wrong', 'tea'],
  'never ends its timer': [ticking({}, () => 1000), 'does not end the timer', 'the command of due'],
  'throws on its due command': [
    ticking(adding((item) => (item === '"tick"' ? fail() : item))),
    'does not end the timer',
    'the command of due',
  ],
  'takes the instance for an id': [
    {
      apply(this: List, { bytes }: Command, { instance }: { instance: number }) {
        this.items = [
          ...this.items.filter((item) => !`${item}`.startsWith(`${instance} `)),
          `${instance} ${textOf(bytes)}`,
        ];
        return { result: null };
      },
    },
    'overwrite each other',
    'rum',
  ],
  'throws halfway': [HALFWAY, 'apply throws halfway', 'command 4 of 4, rum'],
  'throws halfway and shows no state': [{ ...HALFWAY, ...BARE }, 'apply throws halfway', 'command 4 of 4, rum'],
  'forgets to return': [{ apply() {} }, 'apply returns something wrong', 'tea'],
  'has an async apply': [{ apply: async () => fail() }, 'apply returns something wrong', 'tea'],
  'invents a code': [{ apply: () => ({ rejected: 'no', code: 'SOLD_OUT' }) }, 'apply returns something wrong', 'tea'],
  'returns a Map': [{ apply: () => ({ result: { all: new Map() } }) }, 'apply returns something wrong', 'tea'],
  'answers with a function': [{ query: () => () => 1 }, 'query returns something wrong', 'the start'],
  'changes its state in query': [
    {
      query() {
        return this.items.shift();
      },
    },
    'query changes the state',
    'tea',
  ],
  'changes its state in beforePropose': [
    {
      beforePropose() {
        return jsonDraft(this.items.push(0));
      },
    },
    'beforePropose changes the state',
    'tea',
  ],
  'returns no command from due': [ticking({ due: () => 'tick' }), 'due fails', 'the command of due'],
  'returns text from snapshot': [{ snapshot: () => ['[]'] }, 'snapshot fails', 'the start'],
  'reads its state late': [
    {
      async *snapshot() {
        for (const item of this.items) yield Buffer.from(`${item}\n`);
      },
      ...LINES,
    },
    'snapshot includes commands',
    'café',
  ],
  'loses an item in restore': [
    restoring(async (parts) => JSON.parse(await text(parts)).slice(0, 2)),
    'restore does not bring back the state',
    'command 3 of 4, milk',
  ],
  'throws in restore': [restoring(fail), 'restore does not bring back the state', 'tea'],
  'ignores the version in its snapshot': [
    {
      version: 2,
      snapshot() {
        return [Buffer.from(JSON.stringify({ items: this.items }))];
      },
      ...restoring(async (parts, _, { version }) => {
        const read = JSON.parse(await text(parts));
        return version >= 2 ? read.items : read;
      }),
    },
    'restore does not bring back the state',
    'tea, with version 1',
  ],
  'decodes each chunk': [
    restoring(async (parts) => JSON.parse((await Readable.from(parts).toArray()).join(''))),
    'restore depends on how the chunks are split',
    'café',
  ],
  'adds to its state in restore': [
    restoring(async (parts, { items }) => [...items, ...JSON.parse(await text(parts))]),
    'restore keeps a part of the former state',
    'café',
  ],
  'switches while it restores': [
    restoring(async (parts, list) => Object.assign(list, { items: JSON.parse(await text(parts)) }).items),
    'restore changes the state too early',
    'command',
  ],
  'shares its state with its shadow': [
    {
      shadow() {
        return { ...this };
      },
    },
    'shadow does not return a second, empty machine',
    'the start',
  ],
};

for (const [what, [members, problem, command]] of Object.entries(CARELESS)) {
  test(`testMachine reports a machine that ${what}`, async () => {
    const message = new RegExp(`^machine list: .*${problem}.*\n  at: .*${command}.*\n  found: .+\n  rule: .+$`);
    await assert.rejects(testMachine(typeof members === 'function' ? members : list(members), COMMANDS), { message });
  });
}

/** Counts its commands in a file. */
function counter({ storesInstance = true, readsPending = true }): (folder: string) => StateMachine {
  return (folder) => {
    const file = join(folder, 'counter.json');
    let [stored, instance]: [number, number | null] = existsSync(file)
      ? JSON.parse(readFileSync(file, 'utf8'))
      : [0, null];
    let pending = 0;
    return {
      name: 'counter',
      apply() {
        pending += 1;
        return { result: stored + (readsPending ? pending : 1) };
      },
      commit(last) {
        [stored, instance, pending] = [stored + pending, last, 0];
        writeFileSync(file, JSON.stringify([stored, storesInstance ? instance : null]));
      },
      checkpointInstance: () => instance,
    };
  };
}

test('testMachine reports a database that loses its instance, or the commands that share one', async () => {
  await testMachine(counter({}), COMMANDS);
  await assert.rejects(testMachine(counter({ storesInstance: false }), COMMANDS), /a restarted node has another state/);
  await assert.rejects(testMachine(counter({ readsPending: false }), COMMANDS), /does not see the earlier commands/);
});

test('testMachine upgrades a node from the former version', async () => {
  const former = list();
  await testMachine(list(CORRECT['changes its rule and its snapshot with the version']), COMMANDS, {
    former: list({ digest: () => 1 }),
  });
  const withoutIf = list({ version: 2, apply: () => ({ result: 'new' }) });
  await assert.rejects(testMachine(withoutIf, COMMANDS, { former }), /former version have another effect/);
  const otherFormat = list({
    version: 2,
    snapshot() {
      return [Buffer.from(JSON.stringify({ items: this.items }))];
    },
    ...restoring(async (parts) => JSON.parse(await text(parts)).items ?? []),
  });
  await assert.rejects(testMachine(otherFormat, COMMANDS, { former }), /does not read the snapshot of the former/);
  await assert.rejects(testMachine(former, COMMANDS, { previous: former } as object), /has no option previous/);
});

test('testMachine asks for better commands if fewer than half are applied', async () => {
  const picky = list({ apply: ({ bytes }: Command) => (bytes.length > 3 ? { rejected: 'too long' } : { result: 1 }) });
  await testMachine(picky, COMMANDS);
  await assert.rejects(testMachine(picky, [...COMMANDS, 'water']), /only 2 of 5 .* better commands.*café.*too long/s);
  await assert.rejects(testMachine(picky, []), /needs commands/);
});

test('testMachine needs a new machine each time, and one that a node would take', async () => {
  const machine = list()();
  const same = () => machine;
  await assert.rejects(testMachine(same, COMMANDS), /create does not return a new, empty machine/);
  await assert.rejects(testMachine(list({ restore: undefined }), COMMANDS), /needs both snapshot and restore/);
});

test('each machine gets a new folder, which is deleted after its last write and close', async () => {
  const open = new Set<string>();
  const folders: string[] = [];
  const files: string[] = [];
  const before = [Date, Date.now, Math.random];
  await testMachine(async (folder) => {
    files.push(readdirSync(folder).join());
    folders.push(folder);
    open.add(folder);
    let stored: number | null = null;
    let writing = Promise.resolve();
    const commit = (instance: number): void => {
      writing = writing.then(async () => {
        await writeFile(join(folder, 'head'), `${instance}`);
        stored = instance;
      });
    };
    return { ...list(BARE)(), commit, checkpointInstance: () => stored, close: () => open.delete(folder) };
  }, COMMANDS);
  assert.equal(new Set(folders).size, folders.length);
  // The node restarts twice.
  assert.deepEqual(files, [...files.slice(2).fill(''), 'head', 'head']);
  assert.deepEqual([folders.filter(existsSync), open.size], [[], 0]);
  assert.deepEqual([Date, Date.now, Math.random], before);
});

/** The examples start servers when they are imported, so this takes only their class. */
function classIn(file: string, name: string) {
  const [code] = new RegExp(`^class ${name} .*?^}`, 'ms').exec(readFileSync(join(ROOT, file), 'utf8')) ?? [];
  const scope = { text, ClassicLevel, createInterface, Readable, written: [], console: { log() {} } };
  return new Function(...Object.keys(scope), `return ${code}`)(...Object.values(scope));
}

test('the machines of the examples and the documents pass testMachine', async () => {
  const seats = ['row1', 'row2', 'row1'].map((seat) => ({ seat, guest: 'zoë' }));
  for (const [file, name, commands] of [
    ['docs/byte-machines.md', 'Seats', [...seats, 'no JSON']],
    ['dist/examples/echo.js', 'Echo', COMMANDS],
    ['dist/examples/visits.js', 'Visits', COMMANDS],
  ] as const) {
    const Machine = classIn(file, name);
    await testMachine(() => new Machine(), commands);
  }
  const puts = [...COMMANDS.map((key) => ({ key, value: 'on' })), { key: 'tea', value: 'off', version: 7 }];
  await testMachine(classIn('dist/examples/kv.js', 'KeyValues').open, puts);
});
