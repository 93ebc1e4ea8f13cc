// One node builds a page wrongly, with a valid checksum. No node may lose the correct values.
// only in test:all
import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  isHole,
  type Piece,
  packPage,
  packPiece,
  rangeOf,
  rangeOfPage,
  readPage,
  type StreamInstance,
} from '../../../src/state/format/stream-page.js';
import { componentsOf } from '../../sim/components.js';
import type { VirtualCluster } from '../../virtual-cluster/cluster.js';
import { addGarbage, append, archiveOf, instanceIn, load, send, started, valuesOf } from './archived.js';

type Fault = (pieces: readonly StreamInstance[]) => readonly Piece[];

const changeValue: Fault = (pieces) =>
  pieces.map((piece, at) => ({
    ...piece,
    values: piece.values.map((value) => (at === 2 ? { ...value, bytes: Buffer.from('"wrong"') } : value)),
  }));

const FAULTS: Readonly<Record<string, Fault>> = {
  'lacks a value': (pieces) => pieces.filter((_, at) => at !== 2),
  'lacks its last values': (pieces) => pieces.slice(0, 2),
  'is empty': () => [],
  'records a false hole': (pieces) => pieces.map((piece, at) => (at === 2 ? rangeOf(piece) : piece)),
  'has a value twice': (pieces) => pieces.map((piece) => ({ ...piece, values: [...piece.values, ...piece.values] })),
};

/** Lets the master build its next page with values wrongly. */
function spoilNextPage(cluster: VirtualCluster, fault: Fault): void {
  const { moveBuilder } = componentsOf(cluster.node(cluster.master).main);
  const { next } = moveBuilder;
  moveBuilder.next = async (archive, end) => {
    const move = await next.call(moveBuilder, archive, end);
    const pieces = [...readPage(move.page)].flatMap((piece) => (isHole(piece) ? [] : piece));
    if (pieces.length === 0) return move;
    moveBuilder.next = next;
    return { ...move, page: packPage(rangeOfPage(move.page), fault(pieces).map(packPiece)) };
  };
}

const differences = (cluster: VirtualCluster) => cluster.events.filter(({ name }) => name === 'page-differs').length;

async function mustHaveAll(cluster: VirtualCluster, lines: readonly string[]): Promise<void> {
  for (const id of cluster.ids) {
    assert.ok(cluster.group(id).log.firstKept > instanceIn(lines.at(-1)), `${id} has trimmed the originals`);
    assert.deepEqual(await load(cluster, id, 's'), lines);
    assert.doesNotMatch(JSON.stringify(await valuesOf(cluster, id, 's')), /wrong/);
  }
}

async function checkCorrection(fault: Fault): Promise<void> {
  const cluster = await started();
  const lines = await append(cluster, 's', 5);
  spoilNextPage(cluster, fault);
  await addGarbage(cluster);
  await mustHaveAll(cluster, lines);
  const found = differences(cluster);
  assert.ok(found > 0);
  const { changedAt } = archiveOf(cluster);
  // The wrong page becomes the oldest record, and is trimmed.
  await addGarbage(cluster);
  await addGarbage(cluster);
  assert.ok(archiveOf(cluster).heldFrom > changedAt);
  await mustHaveAll(cluster, lines);
  assert.equal(differences(cluster), found);
}

test('a page that has a changed value is corrected from the originals, and stays corrected', () =>
  checkCorrection(changeValue));

for (const [what, fault] of Object.entries(FAULTS))
  test(`a page that ${what} is corrected, too`, () => checkCorrection(fault));

test('a page that was built wrongly from an older page is corrected from that', async () => {
  const cluster = await started();
  const lines = await append(cluster, 's', 5);
  await addGarbage(cluster);
  assert.equal(differences(cluster), 0);
  spoilNextPage(cluster, changeValue);
  for (let round = 0; round < 3; round++) await addGarbage(cluster);
  assert.ok(differences(cluster) > 0);
  await mustHaveAll(cluster, lines);
});

test('a node keeps the originals until a correction is chosen, even across a restart', async () => {
  const cluster = await started({ nodes: ['a'] });
  const lines = await append(cluster, 's', 5);
  spoilNextPage(cluster, FAULTS['lacks a value'] as Fault);
  componentsOf(cluster.node('a').main).mover.correct = () => Promise.reject(new Error('no space'));
  await addGarbage(cluster);
  await cluster.run(10_000);
  assert.ok(cluster.disk('a').record(instanceIn(lines[2])));
  assert.ok(cluster.events.some(({ name }) => name === 'page-check-failed'));
  cluster.kill('a');
  await cluster.startNode('a');
  await send(cluster, 'kv', { op: 'put', key: 'k', value: 0 });
  await cluster.run(5000);
  await mustHaveAll(cluster, lines);
});
