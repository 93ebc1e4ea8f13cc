// The machine under test records every command it gets, so a shadow that missed or repeated one is noticed.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Membership } from '../../../src/core/membership.js';
import { CheckpointWriter } from '../../../src/engine/group/checkpoints/writer.js';
import { Trimmer } from '../../../src/engine/group/kept-log/trimmer.js';
import { type Checkpoint, readBlocks } from '../../../src/engine/group/storage/checkpoint.js';
import type { LogStore } from '../../../src/engine/log-store.js';
import type { Clock } from '../../../src/engine/ports.js';
import { systemClock } from '../../../src/engine/system-clock.js';
import { FEATURES } from '../../../src/features/index.js';
import { MASTER, packBatch, SETTINGS } from '../../../src/state/format/batch.js';
import type { Command } from '../../../src/state/format/command.js';
import { PROTOCOLS } from '../../../src/state/format/protocol.js';
import { ReplicatedState } from '../../../src/state/replicated-state.js';
import type { Applied, StateMachine } from '../../../src/state/state-machine.js';
import { TableState } from '../../../src/state/table-state.js';
import { ReplicaHarness } from '../../core/replica-harness.js';
import { SimDisk } from '../../sim/node/disk.js';
import { Journal } from '../journal-machine.js';
import { GROUP, TestGroup } from '../test-group.js';

const FOUNDING: Membership = { gid: null, version: -1, members: [] };
const MINUTE_MS = 60_000;
/** Makes the commands of each group different. */
let groups = 0;

interface CommandOptions {
  readonly machine?: string;
  readonly key?: string;
  readonly ifMaster?: number;
  /** Repeats the command with this number. */
  readonly again?: number;
}

/** A group whose checkpoints the test takes. */
async function groupOf(journal: StateMachine, disk = new SimDisk('s')) {
  const atBlock = { do: async (): Promise<void> => {} };
  const turns = { count: 0, meanwhile: () => {} };
  const clock: Clock = {
    ...systemClock,
    now: () => 0,
    defer: (work) => {
      turns.count++;
      turns.meanwhile();
      systemClock.defer(work);
    },
  };
  const group = new TestGroup({
    disk,
    clock,
    features: new TableState(FEATURES),
    machines: [journal],
    limits: { keepInstancesMin: 1 },
    beforeBlocks: () => atBlock.do(),
  });
  const { store, events, components } = group;
  const { replicated, logCache, applier } = components;
  await store.open();
  group.flushesAtOnce = true;
  components.tracker.storedProtocol = PROTOCOLS.oldest;
  // The test adds the entries itself, so the replica has to follow the log.
  components.loop.replica = Object.defineProperty(new ReplicaHarness().replica, 'open', {
    get: () => logCache.lastChosen + 1,
  });
  // Otherwise checkpoints would also be taken automatically.
  components.checkpoints.consider = () => {};
  const checkpoints = () => ({ fallback: writer.fallback, sending: [] });
  const trimmer: Trimmer = new Trimmer({ ...components, checkpoints, spaceNeeded: () => writer.consider() });
  const writer = new CheckpointWriter(components, components.health, applier, trimmer, components.checkpoints);
  const origin = `a~${groups++}`;
  let sequence = 0;
  const commandOf = (
    text: string | Uint8Array,
    { machine = 'journal', key, ifMaster, again }: CommandOptions = {},
  ): Command => ({
    id: { origin, sequence: again ?? sequence++ },
    machine,
    encoding: typeof text === 'string' ? 'json' : 'base64',
    bytes: Buffer.from(text),
    key: key ?? null,
    ifMaster: ifMaster ?? null,
  });
  const apply = (commands: readonly Command[], timeMs = 0): void => {
    const instance = logCache.lastChosen + 1;
    const value = { id: `v${instance}`, bytes: packBatch(commands, timeMs) };
    const entry = { instance, value, ballot: { round: 1, node: 'a' }, checksum: instance };
    logCache.push(entry);
    applier.offer(entry);
  };
  return {
    disk,
    store,
    replicated,
    logCache,
    applier,
    writer,
    events,
    turns,
    atBlock,
    commandOf,
    apply,
    applyTexts: (...texts: readonly string[]) => apply(texts.map((text) => commandOf(text))),
    names: () => events.map(({ name }) => name),
    /** Whether the last checkpoint came from shadows. */
    fromShadows: () => events.findLast(({ name }) => name === 'checkpoint')?.fields['shadow'] === true,
  };
}

/** Copies a checkpoint of one block to another store. */
async function copyBlocks(checkpoint: Checkpoint, from: LogStore, to: LogStore): Promise<void> {
  const { name } = checkpoint;
  const blocks = readBlocks(from, GROUP, name, checkpoint);
  for await (const block of blocks) await to.putBlock(GROUP, name, 0, block);
}

/** Returns the lines of the journal in this checkpoint. */
async function linesIn(store: LogStore, checkpoint: Checkpoint): Promise<readonly string[]> {
  const journal = new Journal();
  const replicated = new ReplicatedState(FOUNDING, [journal], { features: new TableState(FEATURES) });
  (await replicated.snapshots.prepare(checkpoint.instance, readBlocks(store, GROUP, checkpoint.name, checkpoint)))();
  return journal.lines;
}

test('a checkpoint from a shadow equals the state of the machine, whose snapshot is not read', async () => {
  const journal = new Journal();
  const { store, writer, replicated, applyTexts, apply, commandOf, atBlock, fromShadows } = await groupOf(journal);
  for (let i = 0; i < 50; i++)
    apply(
      ['x', 'no', 'y'].map((text) => commandOf(text)),
      100 * i,
    );
  apply([commandOf('later, by a clock that is behind')], 7);
  const lines = [...journal.lines];
  // The machine keeps applying commands while it is written.
  atBlock.do = async () => applyTexts('too late for it');
  const checkpoint = await writer.take();
  assert.equal(checkpoint.instance, 50);
  assert.deepEqual(await linesIn(store, checkpoint), lines);
  assert.ok(lines.length === 151 && replicated.applied > 50);
  assert.deepEqual([journal.snapshots, fromShadows()], [0, true]);
});

test('a shadow does not get commands that its machine never got: repeats, known keys and failed conditions', async () => {
  const journal = new Journal();
  const { store, writer, apply, commandOf, fromShadows } = await groupOf(journal);
  const lease = { op: 'acquire', node: 'a', origin: 'a~1', expects: null, leaseMs: MINUTE_MS };
  apply([commandOf('said once', { again: 900 }), commandOf('said once', { again: 900 })]);
  apply([commandOf('keyed', { key: 'k' }), commandOf('keyed', { key: 'k' }), commandOf('other', { key: 'k' })]);
  apply([commandOf(JSON.stringify(lease), { machine: MASTER }), commandOf('outdated', { ifMaster: 99 })]);
  apply([commandOf('said once', { again: 900 }), commandOf('for kv', { machine: 'kv' }), commandOf('the end')]);
  assert.equal(journal.lines.length, 3);
  assert.deepEqual(await linesIn(store, await writer.take()), journal.lines);
  assert.equal(fromShadows(), true);
});

test('one shadow serves all checkpoints and applies each command once', async () => {
  const journal = new Journal();
  const { store, writer, replicated, applyTexts, names, fromShadows } = await groupOf(journal);
  for (let round = 0; round < 4; round++) {
    for (let i = 0; i < 10; i++) applyTexts(`${round}, ${i}`, 'no');
    assert.deepEqual(await linesIn(store, await writer.take()), journal.lines);
    assert.equal(fromShadows(), true);
    assert.equal(replicated.replay?.since, replicated.applied, 'nothing is recorded for longer than it is needed');
  }
  assert.deepEqual([journal.shadows.length, journal.shadows[0]?.snapshots, journal.snapshots], [1, 4, 0]);
  assert.deepEqual(names(), Array(4).fill('checkpoint'));
});

test('a shadow catches up in slices, so that other work continues', async () => {
  const journal = new Journal();
  const { store, writer, applyTexts, turns, commandOf, apply } = await groupOf(journal);
  apply(Array.from({ length: 3000 }, (_, i) => commandOf(`in one value, ${i}`)));
  for (let i = 0; i < 3000; i++) applyTexts(`alone, ${i}`);
  const before = [...journal.lines];
  turns.meanwhile = () => applyTexts('meanwhile');
  const checkpoint = await writer.take();
  turns.meanwhile = () => {};
  assert.ok(turns.count >= 10, `${turns.count} turns`);
  assert.equal(journal.lines.length, 6000 + turns.count);
  assert.deepEqual(await linesIn(store, checkpoint), before);
  applyTexts('after it');
  assert.deepEqual(await linesIn(store, await writer.take()), journal.lines);
  assert.equal(journal.snapshots, 0);
});

test('after a restart the shadow starts from the checkpoint that the node started from', async () => {
  const disk = new SimDisk('s');
  const first = await groupOf(new Journal(), disk);
  first.apply([first.commandOf('early')], MINUTE_MS);
  for (let i = 0; i < 20; i++) first.applyTexts(`before, ${i}`);
  const checkpoint = await first.writer.take();
  const journal = new Journal();
  const { store, replicated, logCache, writer, applyTexts, names, fromShadows } = await groupOf(journal, disk);
  (await replicated.snapshots.prepare(20, readBlocks(store, GROUP, checkpoint.name, checkpoint)))();
  await writer.adopt(checkpoint);
  logCache.begin(21, 21, 21);
  replicated.metadata.forgetBelow(21);
  applyTexts('after the start', 'no');
  assert.equal(journal.lines.at(-1), `21.1 at ${MINUTE_MS}: no`);
  assert.deepEqual(await linesIn(store, await writer.take()), journal.lines);
  assert.deepEqual([journal.snapshots, fromShadows(), names()], [0, true, ['checkpoint']]);
});

test('after a peer’s checkpoint was installed the shadow starts from that one', async () => {
  const journal = new Journal();
  const { disk, store, replicated, logCache, writer, applyTexts, names, fromShadows } = await groupOf(journal);
  for (let i = 0; i < 5; i++) applyTexts(`here, ${i}`);
  await writer.take();
  const peer = await groupOf(new Journal());
  for (let i = 0; i < 5; i++) peer.applyTexts(`here, ${i}`);
  for (let i = 0; i < 20; i++) peer.applyTexts(`there, ${i}`);
  const theirs = await peer.writer.take();
  await copyBlocks(theirs, peer.store, store);
  (await replicated.snapshots.prepare(theirs.instance, readBlocks(store, GROUP, theirs.name, theirs)))();
  writer.invalidate();
  logCache.installed(theirs.instance);
  await writer.adopt(theirs);
  await store.trim(GROUP, theirs.instance + 1);
  replicated.metadata.forgetBelow(theirs.instance + 1);
  applyTexts('after it');
  assert.equal(journal.lines.length, 26);
  assert.deepEqual(await linesIn(store, await writer.take()), journal.lines);
  assert.deepEqual([journal.shadows.length, journal.snapshots, fromShadows()], [2, 0, true]);
  assert.ok(!names().includes('shadow-lost'));
  assert.equal(disk.view(GROUP).first, 25);
});

test('an installed checkpoint ends the one being taken without a complaint about the shadow', async () => {
  const journal = new Journal();
  const { writer, applyTexts, turns, names } = await groupOf(journal);
  for (let i = 0; i < 3000; i++) applyTexts(`${i}`);
  turns.meanwhile = () => writer.invalidate();
  await assert.rejects(writer.take(), /a checkpoint of a peer was installed/);
  assert.ok(turns.count < 3, 'it stops immediately');
  assert.deepEqual([names(), journal.snapshots], [[], 0]);
});

class Broken extends Journal {
  readonly #at: number;

  constructor(at: number) {
    super();
    this.#at = at;
  }

  override apply(...call: Parameters<Journal['apply']>): Applied {
    if (this.lines.length === this.#at) throw new Error('out of paper');
    return super.apply(...call);
  }
}

test('when a shadow throws, the checkpoint comes from the machine and the next one from a new shadow', async () => {
  let made = 0;
  const journal = new Journal(() => (made++ === 0 ? new Broken(7) : new Journal()));
  const { store, writer, applyTexts, events, fromShadows } = await groupOf(journal);
  for (let i = 0; i < 5; i++) applyTexts('one', 'two');
  assert.deepEqual(await linesIn(store, await writer.take()), journal.lines);
  assert.deepEqual([journal.snapshots, fromShadows()], [1, false]);
  assert.deepEqual(events[0], {
    name: 'shadow-lost',
    level: 'error',
    group: GROUP,
    fields: { reason: 'out of paper' },
  });
  for (let i = 0; i < 5; i++) applyTexts('three', 'four');
  assert.deepEqual(await linesIn(store, await writer.take()), journal.lines);
  assert.deepEqual([journal.snapshots, fromShadows(), events.length], [1, true, 3]);
});

class ThrowingOnce extends Journal {
  #hasThrown = false;

  override apply(...call: Parameters<Journal['apply']>): Applied {
    const isNow = this.lines.length === 7 && !this.#hasThrown;
    this.#hasThrown ||= isNow;
    if (isNow) throw new Error('what was that?');
    return super.apply(...call);
  }
}

test('a shadow that stopped within an instance is not used again, even if the checkpoint fails', async () => {
  let made = 0;
  const journal = new Journal(() => (made++ === 0 ? new ThrowingOnce() : new Journal()));
  const { store, writer, applyTexts, atBlock, names, fromShadows } = await groupOf(journal);
  for (let i = 0; i < 5; i++) applyTexts('one', 'two');
  atBlock.do = () => Promise.reject(new Error('the disk says no'));
  await assert.rejects(writer.take(), /the disk says no/);
  atBlock.do = async () => {};
  assert.deepEqual(await linesIn(store, await writer.take()), journal.lines);
  assert.deepEqual([made, fromShadows(), names()], [2, true, ['shadow-lost', 'checkpoint']]);
});

class WrongState extends Journal {
  override apply(command: Command, context: Parameters<Journal['apply']>[1]): Applied {
    const answer = super.apply(command, context);
    if (context.instance === 3) this.lines[0] = 'what?';
    return answer;
  }
}

class NeverRejecting extends Journal {
  override apply(command: Command, context: Parameters<Journal['apply']>[1]): Applied {
    const answer = super.apply(command, context);
    return 'rejected' in answer ? { result: 'as you like' } : answer;
  }

  override digest(): null {
    return null;
  }
}

for (const [what, kind, reason] of [
  ['has another digest than its machine', () => new WrongState(), /has digest/],
  ['accepts what its machine rejected', () => new NeverRejecting(), /another result for the command at 4\.0/],
] as const) {
  test(`a shadow that ${what} is not used`, async () => {
    const journal = new Journal(kind);
    const { store, writer, applyTexts, events } = await groupOf(journal);
    for (const text of ['a', 'b', 'c', 'd', 'no', 'e']) applyTexts(text);
    assert.deepEqual(await linesIn(store, await writer.take()), journal.lines);
    assert.match(String(events[0]?.fields['reason']), reason);
    assert.equal(journal.snapshots, 1);
  });
}

class ThrowingSnapshot extends Journal {
  override *snapshot(): Generator<Uint8Array> {
    yield Buffer.from('"half a ');
    throw new Error('the snapshot fails');
  }
}

test('when reading a shadow’s snapshot fails, the checkpoint comes from the machine', async () => {
  const journal = new Journal(() => new ThrowingSnapshot());
  const { store, writer, applyTexts, events } = await groupOf(journal);
  applyTexts('a');
  const checkpoint = await writer.take();
  assert.deepEqual(await linesIn(store, checkpoint), journal.lines);
  assert.equal(events[0]?.fields['reason'], 'the snapshot fails');
  assert.deepEqual(await store.checkpoints(GROUP), [checkpoint.name]);
});

test('a machine that returns itself or an unsuitable object as its shadow is not applied twice', async () => {
  class ReturnsItself extends Journal {
    override shadow(): StateMachine {
      return this;
    }
  }
  class WithoutSnapshot extends Journal {
    override shadow(): StateMachine {
      return { name: 'journal', apply: () => ({ result: null }) };
    }
  }
  for (const journal of [new ReturnsItself(), new WithoutSnapshot()]) {
    const { store, writer, applyTexts, events } = await groupOf(journal);
    applyTexts('a', 'b');
    assert.deepEqual(await linesIn(store, await writer.take()), ['0.0 at 0: a', '0.1 at 0: b']);
    assert.deepEqual(journal.lines.length, 2);
    assert.match(String(events[0]?.fields['reason']), /must return another machine/);
  }
});

test('the log is not trimmed beyond the instance that the shadow has reached', async () => {
  const journal = new Journal();
  const { store, writer, applyTexts, apply, commandOf, turns, logCache, names } = await groupOf(journal);
  apply([commandOf('{"keepInstances":1,"keepDays":0}', { machine: SETTINGS })]);
  applyTexts('first');
  await writer.take();
  for (let i = 0; i < 3000; i++) applyTexts(`${i}`);
  const before = [...journal.lines];
  turns.meanwhile = () => {
    applyTexts('meanwhile');
    writer.consider();
  };
  const checkpoint = await writer.take();
  turns.meanwhile = () => {};
  assert.ok(turns.count > 3);
  assert.deepEqual(await linesIn(store, checkpoint), before);
  assert.deepEqual([journal.snapshots, names().includes('shadow-lost')], [0, false]);
  writer.consider();
  assert.equal(logCache.logStart, checkpoint.instance + 1);
  // It has started one automatically.
  await writer.take();
  applyTexts('the shadow goes on from there');
  assert.deepEqual(await linesIn(store, await writer.take()), journal.lines);
  assert.equal(journal.snapshots, 0);
});

test('a shadow does not skip entries that are missing in the log', async () => {
  const journal = new Journal();
  const { store, writer, applyTexts, turns, logCache, events } = await groupOf(journal);
  for (let i = 0; i < 3000; i++) applyTexts(`${i}`);
  const lines = [...journal.lines];
  turns.meanwhile = () => logCache.beginsAt(2500);
  assert.deepEqual(await linesIn(store, await writer.take()), lines);
  assert.match(String(events[0]?.fields['reason']), /the log no longer has instance \d+/);
  assert.equal(journal.snapshots, 1);
});

test('when an installed checkpoint replaced only the log, the shadow continues from it', async () => {
  const journal = new Journal();
  const { store, logCache, writer, applyTexts, names, fromShadows } = await groupOf(journal);
  for (let i = 0; i < 4; i++) applyTexts(`${i}`);
  await writer.take();
  const peer = await groupOf(new Journal());
  for (let i = 0; i < 7; i++) peer.applyTexts(`${i}`);
  const theirs = await peer.writer.take();
  for (let i = 4; i < 11; i++) applyTexts(`${i}`);
  await copyBlocks(theirs, peer.store, store);
  writer.invalidate();
  logCache.installed(theirs.instance);
  await writer.adopt(theirs);
  assert.deepEqual([theirs.instance, logCache.logStart], [6, 7]);
  assert.deepEqual(await linesIn(store, await writer.take()), journal.lines);
  assert.deepEqual([journal.lines.length, journal.snapshots, fromShadows()], [11, 0, true]);
  assert.ok(!names().includes('shadow-lost'));
});

test('when the checkpoint that a shadow starts from is damaged, a new one comes from the machine', async () => {
  const disk = new SimDisk('s');
  const first = await groupOf(new Journal(), disk);
  first.applyTexts('early');
  const checkpoint = await first.writer.take();
  const journal = new Journal();
  const { store, replicated, logCache, writer, applyTexts, events } = await groupOf(journal, disk);
  (await replicated.snapshots.prepare(0, readBlocks(store, GROUP, checkpoint.name, checkpoint)))();
  await writer.adopt(checkpoint);
  logCache.begin(1, 1, 1);
  replicated.metadata.forgetBelow(1);
  applyTexts('late');
  for (const path of disk.blockFiles(GROUP)) disk.flip(path, 10);
  assert.deepEqual(await linesIn(store, await writer.take()), ['0.0 at 0: early', '1.0 at 0: late']);
  assert.match(String(events[0]?.fields['reason']), /missing or damaged/);
});

test('after a failed write the shadow continues where it was', async () => {
  const journal = new Journal();
  const { store, writer, applyTexts, atBlock, names } = await groupOf(journal);
  applyTexts('a');
  atBlock.do = () => Promise.reject(new Error('the disk says no'));
  await assert.rejects(writer.take(), /the disk says no/);
  atBlock.do = async () => {};
  applyTexts('b');
  assert.deepEqual(await linesIn(store, await writer.take()), journal.lines);
  assert.deepEqual([journal.shadows.length, journal.snapshots, names()], [1, 0, ['checkpoint']]);
});

test('without shadows a checkpoint is read from the machines', async () => {
  const journal = new Journal();
  const plain: StateMachine = {
    name: 'journal',
    apply: (command, context) => journal.apply(command, context),
    snapshot: () => journal.snapshot(),
    restore: (chunks) => journal.restore(chunks),
  };
  const { store, writer, replicated, applyTexts, turns, fromShadows } = await groupOf(plain);
  for (let i = 0; i < 2000; i++) applyTexts(`${i}`);
  assert.deepEqual(await linesIn(store, await writer.take()), journal.lines);
  assert.deepEqual([turns.count, replicated.replay, fromShadows(), journal.snapshots], [0, null, false, 1]);
});

test('when another machine rules out checkpoints, nothing is recorded for shadows', () => {
  const plain: StateMachine = { name: 'plain', apply: () => ({ result: null }) };
  assert.equal(new ReplicatedState(FOUNDING, [plain, new Journal()]).replay, null);
});
