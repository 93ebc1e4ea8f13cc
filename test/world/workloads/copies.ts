// The loss of one disk of three loses no value, even while a server catches up slowly and other disks are nearly full.
import { KeptValues, SURVIVES_ONE_DISK } from '../kept-values.js';
import { withOwnFaults } from '../operator.js';

const MEGABYTE = 1024 * 1024;
const TICK_MS_MAX = 1000;

export const copies = withOwnFaults(async (operator) => {
  const { random } = operator.scene;
  const voters = operator.shuffled('abc');
  const [lagging = '', first = '', second = ''] = voters;
  const values = await KeptValues.create(operator, SURVIVES_ONE_DISK, operator.oneIn(3) ? voters : undefined);
  await values.write(first, 1 + random.below(10), random.below(MEGABYTE / 2));
  operator.cutOff(lagging);
  if (!operator.oneIn(3)) await operator.crash(lagging);
  const bytes = random.between(1, 3) * MEGABYTE;
  await values.write(first, 20 + random.below(40), bytes);
  await values.checkpoint(operator.oneIn(4) ? [first] : [first, second]);
  values.use();
  // A node only notices a lack of space when it writes.
  operator.scene.background('clock', async () => {
    for (; ; await operator.wait(TICK_MS_MAX)) await operator.attempt(`${second} DELETE ${values.path}/kv/clock`);
  });

  const copyMs = random.between(5000, 20_000);
  const comeBack = async (): Promise<void> => {
    operator.start(lagging);
    await operator.insist(`${lagging} GET /../livez`);
    // A slow link also delays what the server reports, and a slow disk doesn't.
    if (operator.oneIn(4)) operator.slowDown(lagging, (1000 * bytes) / copyMs);
    else operator.slowDownDisk(lagging, copyMs / 20);
    operator.reconnect();
  };
  const steps = [
    () => operator.fillDisk(first),
    ...(operator.oneIn(5) ? [() => operator.fillDisk(second)] : []),
    comeBack,
  ];
  for (const step of operator.oneIn(2) ? steps : operator.shuffled(steps)) {
    await operator.wait(3000);
    await step();
  }
  // The worst moment is right after a server has given up its copy.
  const hasGivenUp = async () => (await operator.attempt(`${first} GET /../readyz`)).text.includes('older values');
  await operator.within(hasGivenUp, random.between(0.2, 2) * copyMs);
  await operator.wait(operator.pick([100, 2000]));
  const unlucky = operator.pick(operator.oneIn(3) ? voters : [second]);
  await operator.loseDisk(unlucky);
  for (const step of operator.shuffled([() => operator.start(unlucky), () => operator.relieve()])) {
    await operator.wait(5000);
    step();
  }
  await values.checkAll(voters);
});
