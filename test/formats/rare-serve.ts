// `paxmesh` for the nodes that write a sample. It also stores what only a bug, a full disk or a loss would cause, without changing an answer.
import { MoveBuilder } from '../../src/engine/group/archive/move-builder.js';
import { Proposals } from '../../src/engine/group/proposals/proposals.js';
import { GroupLoop } from '../../src/engine/loop/group-loop.js';
import { SETTINGS } from '../../src/state/format/batch.js';
import { packPage, packPiece, rangeOfPage, readPage } from '../../src/state/format/stream-page.js';
import { jsonDraft } from '../../src/state/state-machine.js';

// The first page lacks its last instance, so a correction follows.
const { next } = MoveBuilder.prototype;
MoveBuilder.prototype.next = async function (this: MoveBuilder, archive, end) {
  const move = await next.call(this, archive, end);
  if (archive.range !== null) return move;
  return { ...move, page: packPage(rangeOfPage(move.page), [...readPage(move.page)].slice(0, -1).map(packPiece)) };
};

// Each change of the retention also gives node a a share that is too large to matter, and the node never lifts it.
const { submitSystem } = Proposals.prototype;
const SHARE = jsonDraft({ share: { node: 'a', keepBytes: 2 ** 40 } });
Proposals.prototype.submitSystem = async function (this: Proposals, machine, draft, options) {
  const text = machine === SETTINGS ? Buffer.from(draft.bytes).toString() : '';
  if (text.includes('"share"')) return new Promise(() => {});
  if (text.includes('"trimming"')) await submitSystem.call(this, machine, SHARE);
  return submitSystem.call(this, machine, draft, options);
};

// The store remembers the instance of the newest lease as lost, as it does when a hole has closed again.
const { writeVariable } = GroupLoop.prototype;
GroupLoop.prototype.writeVariable = function (this: GroupLoop, name, value, needsFlush) {
  writeVariable.call(this, name, value, needsFlush);
  const first = name === 'master' ? (value as { readonly version: number }).version : -1;
  if (first >= 0) writeVariable.call(this, 'losses', { version: -1, ranges: [{ first, end: first + 1 }] }, false);
};

await import('../../src/cli.js');
