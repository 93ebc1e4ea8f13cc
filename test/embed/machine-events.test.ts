// What `append` of a defined machine accepts, and how its events look to readers and tests.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { test } from 'node:test';
import { type CommandContext, defineMachine } from 'paxmesh';
import { createTestNode, testMachine } from 'paxmesh/test';

type Action = (append: CommandContext['append'], state: { count: number }) => unknown;

function machineOf(act: Action) {
  return defineMachine({
    name: 'emitter',
    initial: () => ({ count: 0 }),
    apply: (state, _command: object, { append }) => void act(append, state),
  });
}

test('an event is a copy of JSON, text or bytes, with its metadata, and the events of a command stay together', async () => {
  const emitter = machineOf((append, state) => {
    append('a', state, { metadata: { type: 'Counted', absent: undefined } });
    state.count += 1;
    append('a', 'zoë');
    append('b', Uint8Array.of(0, 255));
  });
  await using node = await createTestNode({ machines: [emitter] });
  await Promise.all([node.machine(emitter).propose({}), node.machine(emitter).propose({})]);
  const { values } = await node.stream('a').read();
  assert.deepEqual(
    values.map(({ value }) => value),
    [{ count: 0 }, 'zoë', { count: 1 }, 'zoë'],
  );
  assert.deepEqual(values[0]?.metadata, { type: 'Counted' });
  assert.deepEqual((await node.stream('b').read()).values[0]?.value, Uint8Array.of(0, 255));
  for await (const commit of node.follow({ from: 'earliest', streamPrefix: '' })) {
    assert.deepEqual(
      commit.values.slice(0, 3).map(({ index }) => index),
      [0, 0, 0],
    );
    break;
  }
});

test('append throws for an event that could never be appended, and the earlier ones stay', async () => {
  let act: Action = () => {};
  const emitter = machineOf((append, state) => act(append, state));
  await using node = await createTestNode({ machines: [emitter] });
  const many =
    (count: number, value: string): Action =>
    (append) => {
      for (let at = 0; at < count; at++) append('s', value);
    };
  const mistakes: readonly (readonly [Action, RegExp, kept: number])[] = [
    [(append) => append('', 1), /append: the stream must have 1 to/, 0],
    [(append) => append(undefined as never, 1), /append: the stream/, 0],
    [(append) => append('s', undefined), /type undefined/, 0],
    [(append) => append('s', { at: new Date() }), /type Date/, 0],
    [(append) => append('s', '\ud800'), /lone surrogates/, 0],
    [(append) => append('s', 1, { metadata: { n: 1 as never } }), /must be a string/, 0],
    [(append) => append('s', 1, { ttlMs: 1 } as never), /unknown option ttlMs/, 0],
    [many(1, 'ë'.repeat(8193)), /larger than 16 KB/, 0],
    [many(101, 'x'), /at most 100 events/, 100],
    [many(17, 'x'.repeat(16_384)), /256 KB in all/, 16],
  ];
  let expected = 0;
  for (const [mistake, message, kept] of mistakes) {
    act = mistake;
    await assert.rejects(node.machine(emitter).propose({}), { code: 'machine-failed', outcome: 'unknown', message });
    expected += kept;
    assert.equal((await node.stream('s').read({ limit: 1 })).revision, expected, String(message));
  }
});

test('a call of append after apply has returned has no effect, and causes a warning', async () => {
  const emitter = machineOf((append) => {
    append('s', 'in time');
    queueMicrotask(() => append('s', 'late'));
    setImmediate(() => append('', undefined));
  });
  await using node = await createTestNode({ machines: [emitter] });
  const [[warning]] = await Promise.all([once(process, 'warning'), node.machine(emitter).propose({})]);
  assert.match(warning.message, /machine emitter calls append.* after apply has returned/);
  assert.equal((await node.stream('s').read()).revision, 1);
  await assert.rejects(testMachine(emitter, [{}]), /after apply has returned/);
});

test('testMachine compares the events of its replays', async () => {
  await testMachine(
    machineOf((append, state) => append('s', ++state.count)),
    [{}],
  );
  const withClock = machineOf((append) => append('s', { at: Date.now() }));
  await assert.rejects(testMachine(withClock, [{}]), /not deterministic.*the events are/s);
});
