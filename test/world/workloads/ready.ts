// A voter or standby first becomes ready when a majority has reported, and it has all that they have. That holds while it copies over a
// slow link, is restarted on the way, and starts without its links.
import { KeptValues, STAYS_READABLE } from '../kept-values.js';
import { withOwnFaults } from '../operator.js';

const MEGABYTE = 1024 * 1024;
const RESTARTS_MAX = 3;

export const ready = withOwnFaults(async (operator) => {
  const { random } = operator.scene;
  const past = operator.pick(['is new', 'is new', 'is new', 'was down', 'has lost its disk']);
  const id = past === 'is new' ? 'd' : operator.pick(['b', 'c']);
  const isPlaced = past !== 'is new' && operator.oneIn(3);
  const values = await KeptValues.create(operator, STAYS_READABLE, isPlaced ? [...'abc'] : undefined);
  if (past === 'was down') await operator.crash(id);
  const bytes = random.between(0.3, 2) * MEGABYTE;
  await values.write('a', 20 + random.below(40), bytes);
  if (!operator.oneIn(4)) await values.checkpoint(operator.running);
  if (past === 'has lost its disk') await operator.loseDisk(id);
  values.use();

  const copyMs = random.between(3000, 20_000);
  operator.slowDown(id, (1000 * bytes) / copyMs);
  if (past === 'is new') await operator.add(id);
  else operator.start(id);
  for (let left = random.below(RESTARTS_MAX + 1); left > 0; left--) {
    await operator.wait(copyMs / 3);
    await operator.crash(id);
    if (!operator.oneIn(3)) operator.cutOff(id);
    operator.start(id);
    await operator.wait(4000);
    operator.reconnect();
  }
  await operator.wait(2 * copyMs);
  operator.relieve();
  await values.checkAll(operator.running);
});
