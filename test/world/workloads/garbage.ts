// A store that fills with garbage behind old events gets its space back without an operator, even if it was already full.
import { MAIN } from '../../../src/state/system/groups.js';
import { describe } from '../kept-values.js';
import { KEEP_BYTES, MovedEvents } from '../moved-events.js';
import { withOwnFaults } from '../operator.js';

const RECOVERS = 'a store that is full of garbage recovers';
/** As on a real disk, a segment is 1/64 of it. */
const DISK_BYTES = 16 * 1024 * 1024;
const FILLER = 'f'.repeat(100_000);

const run = withOwnFaults(async (operator) => {
  const { scene } = operator;
  const ids = operator.running;
  const events = new MovedEvents(operator, MAIN);
  await events.writeMany('a', 5 + scene.random.below(20));
  await events.on('a', async (paxmesh) => {
    // These fill several segments, which the store only frees as a whole.
    for (let left = operator.pick([0, 10, 20, 40]); left > 0; left--) await events.appendOrder(paxmesh, 50_000);
  });
  // A quarter of the store is the default.
  const keepBytes = operator.pick([KEEP_BYTES, DISK_BYTES / 4]);
  await operator.insist(`a PATCH ${events.path}/retention`, { keepBytes });
  const put = () => operator.attempt(`${operator.pick(ids)} PUT ${events.path}/kv/filler`, [scene.now, FILLER]);

  const isFull = !operator.oneIn(3);
  if (isFull) {
    operator.tell('trimming is paused until the stores are full');
    await operator.insist(`a PATCH ${events.path}/retention`, { trimming: 'paused' });
    let bytes = 0;
    for (; (await put()).status < 300 && bytes < 2 * DISK_BYTES; ) bytes += FILLER.length;
    scene.check(bytes > DISK_BYTES / 4 && bytes < DISK_BYTES, `the stores are full after ${bytes} bytes`);
    if (operator.oneIn(2)) await operator.wait(30_000);
    await operator.insist(`a PATCH ${events.path}/retention`, { trimming: 'running' });
  }
  for (let bytes = 0; bytes < (isFull ? 0.2 : 1) * DISK_BYTES; bytes += FILLER.length) {
    let last = '';
    const isWritten = await operator.within(async () => {
      const reply = await put();
      last = describe(reply);
      return reply.status === 200 || reply.status === 201;
    });
    scene.check(isWritten, `${RECOVERS}: after ${bytes} bytes, a write keeps getting ${last}`);
    if (operator.oneIn(10)) await events.writeMany(operator.pick(ids), 1);
    if (!operator.oneIn(60)) continue;
    const id = operator.pick(ids);
    await operator.crash(id);
    await operator.wait(2000);
    operator.start(id);
  }
  await events.untilMoved(ids);
  await events.verifyOn(ids);
});

export const garbage = Object.assign(run, { diskBytes: DISK_BYTES });
