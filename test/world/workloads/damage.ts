// An unreadable record only costs its own instance, and only while no member can read it. Reads, backups, restarts and new servers
// don't change that.
import { NodeProcess, pause } from '../../cluster/node-process.js';
import { ENV } from '../../cluster/servers.js';
import { describe, KeptValues, marksIn, STAYS_READABLE } from '../kept-values.js';
import { type Operator, type Reply, readFeed, withOwnFaults } from '../operator.js';

const NOTES = 3;
const STEPS_MAX = 8;
/** Longer than a store keeps the frames that it has read. */
const CACHED_MS = 11_000;
/** Longer than a feed takes to reach the end of the log. */
const FEED_MS = 3000;
const REPLY_MS = 5000;

/** Makes records unreadable, and keeps the count of each value's losses true. */
class Damage {
  readonly #operator: Operator;
  readonly #values: KeptValues;
  readonly #members: readonly string[];
  /** Text of the records that a checkpoint covers and that are still intact. */
  readonly #intact: string[];
  readonly #repairs: (() => void | Promise<void>)[] = [];

  constructor(operator: Operator, values: KeptValues, members: readonly string[], texts: readonly string[]) {
    this.#operator = operator;
    this.#values = values;
    this.#members = members;
    this.#intact = operator.shuffled(texts);
  }

  /** Flips a bit of one record, on these members. By default, that's one, some or all. */
  flipBit(ids = this.#someMembers()): void {
    const operator = this.#operator;
    const text = this.#intact.pop();
    if (text === undefined) return;
    const flipped = `${String.fromCharCode(text.charCodeAt(0) ^ 1)}${text.slice(1)}`;
    for (const id of ids) {
      const overwrite = (from: string, to: string, what: string): void => {
        operator.tell(`a bit of ${text} ${what} on ${id}`);
        operator.diskOf(id).overwrite(from, to);
        this.#count([text]);
      };
      overwrite(text, flipped, 'flips');
      this.#repairs.push(() => overwrite(flipped, text, 'is repaired'));
    }
  }

  #someMembers(): readonly string[] {
    const operator = this.#operator;
    if (operator.oneIn(2)) return this.#members;
    return operator.shuffled(this.#members).slice(operator.scene.random.below(this.#members.length));
  }

  /** Moves a segment away that only has old records. */
  async moveFile(): Promise<void> {
    const operator = this.#operator;
    const id = operator.pick(this.#members);
    const disk = operator.diskOf(id);
    const text = operator.pick(this.#intact);
    const [name, bytes] =
      [...disk.files].find(([name, bytes]) => name.endsWith('.segment') && bytes.includes(text)) ?? [];
    if (name === undefined || bytes === undefined || !operator.running.includes(id)) return;
    const marks = [...marksIn(bytes.toString('latin1'))];
    const move = async (from: string, to: string, what: string): Promise<void> => {
      operator.tell(`the file ${name} of ${id} ${what}`);
      const moved = disk.rename(from, to);
      this.#count(marks);
      await moved;
    };
    await move(name, `${name}.away`, 'is away');
    await this.#values.backUp(id);
    await operator.wait(CACHED_MS);
    await move(`${name}.away`, name, 'is back');
  }

  /** The other members may have damaged records of what only this one had. */
  async loseDisk(): Promise<void> {
    if (this.#members.length < 3) return;
    const id = this.#operator.pick(this.#members);
    await this.#operator.loseDisk(id);
    this.#count([]);
    this.#operator.start(id);
    await this.#operator.untilReady(id);
  }

  /** Reads each value that was ever damaged, and the one before it. */
  async read(): Promise<void> {
    const { all, damaged } = this.#values;
    for (const [index, value] of all.entries()) {
      const isNear = damaged.has(value.mark) || damaged.has(all[index + 1]?.mark ?? '');
      if (isNear) await this.#values.read(this.#operator.pick(this.#operator.running), value);
    }
  }

  async repair(): Promise<void> {
    await this.#repairs.splice(this.#operator.scene.random.below(this.#repairs.length), 1)[0]?.();
  }

  /** Must be called when these records have changed. */
  #count(marks: readonly string[]): void {
    const disks = this.#members.map((id) => this.#values.onDisk(id));
    for (const value of this.#values.all) {
      if (marks.includes(value.mark)) this.#values.damaged.add(value.mark);
      if (!this.#values.damaged.has(value.mark)) continue;
      const isLost = !disks.some((disk) => disk.has(value.mark));
      if (isLost !== (value.losses % 2 === 1)) value.losses++;
    }
  }
}

/** Repeats a request until its reply is right, because a connection can be left over from before a loss of power. */
async function expectReply(
  operator: Operator,
  values: KeptValues,
  what: string,
  ask: () => Promise<Reply>,
  isRight = ({ status }: Reply) => status === 200,
): Promise<Reply> {
  let reply = await ask();
  const isAnswered = await operator.within(async () => {
    if (!isRight(reply)) reply = await ask();
    return isRight(reply);
  }, REPLY_MS);
  values.check(isAnswered, () => `all members are up, but ${what} gets ${describe(reply)}`);
  return reply;
}

/** Returns the frames of a feed from the first value on, and continues after each gap. */
async function followAll(operator: Operator, values: KeptValues, id: string): Promise<string> {
  let text = '';
  let from = values.all[0]?.instanceId;
  await operator.until(`the feed of ${id} reaches the end of the log`, async () => {
    const call = `${id} GET ${values.path}/events?from=${from}${values.filter}`;
    const signal = AbortSignal.timeout(FEED_MS);
    const response = await operator.servers.send(call, undefined, undefined, signal).catch(() => null);
    if (response === null) return false;
    await readFeed(response, (lines) => {
      text += lines;
      const [gap] = lines.match(/\{"type":"gap".*/) ?? [];
      if (gap !== undefined) from = JSON.parse(gap).firstKept;
    });
    return signal.aborted;
  });
  return text;
}

/** A hole has its own answer, and readers of the feed and of the stream get all values around it. */
async function checkReaders(operator: Operator, values: KeptValues, id: string): Promise<void> {
  const followed = marksIn(await followAll(operator, values, id));
  for (const value of values.all) {
    const { instanceId, losses, mark, revision } = value;
    if (losses % 2 === 1) {
      // A server may still have had the value in its memory.
      const isRight = ({ status, text }: Reply) => status === 200 || text.includes('"instance-lost"');
      await expectReply(operator, values, `the hole at ${instanceId}`, () => values.read(id, value, false), isRight);
      continue;
    }
    values.check(followed.has(mark), () => `the feed of ${id} leaves out instance ${instanceId}`);
    if (revision !== undefined)
      await expectReply(operator, values, `revision ${revision}`, () => values.read(id, value, true));
  }
}

/** A backup succeeds while all members are up, and a cluster that is restored from it passes its holes. */
async function checkRestore(operator: Operator, values: KeptValues): Promise<void> {
  const { cluster, simulation } = operator.scene;
  const backup = await expectReply(operator, values, 'a backup', () => values.backUp(operator.pick(operator.running)));
  await cluster.killAll();
  const { listen, url } = await simulation.network.allocate();
  const settings = { ...ENV, PAXMESH_LISTEN: listen, PAXMESH_MEMBERS: `z=${url}`, PAXMESH_STORE: 'embedded:restored' };
  const restored = new NodeProcess('z', 0, cluster.directory, settings);
  operator.tell('the backup is restored on z');
  await simulation.nodes.restore(restored, backup.bytes);
  cluster.nodes.push(restored);
  restored.start();
  await values.checkAll(['z']);
}

export const damage = withOwnFaults(async (operator) => {
  const { random } = operator.scene;
  const placement = operator.oneIn(3) ? undefined : operator.shuffled('abc').slice(operator.pick([0, 1, 2, 2]));
  const members = placement ?? [...'abc'];
  const values = await KeptValues.create(operator, STAYS_READABLE, placement);
  const notes = Array.from({ length: NOTES }, (_, number) => `note-${number};`);
  for (const note of notes) {
    await values.write('a', 3 + random.below(15), random.below(300_000));
    await operator.insist(`a PUT ${values.path}/kv/note`, [note]);
  }
  const texts = [...notes, ...values.all.map(({ mark }) => mark)];
  // Damage to the end of a log or to a checkpoint is a matter of recovery.md.
  await operator.insist(`a PUT ${values.path}/kv/note`, ['the last one']);
  await values.write('a', 1, 0);
  await values.checkpoint(members);
  const restart = async (id: string, whileDown?: () => Promise<void>): Promise<void> => {
    await operator.crash(id);
    await whileDown?.();
    operator.start(id);
    await operator.untilReady(id);
  };
  // A running node has the newest entries in its memory.
  for (const id of members) await restart(id);
  await pause(random.below(2) * CACHED_MS);

  const damage = new Damage(operator, values, members, texts);
  const steps = [
    () => damage.flipBit(),
    () => damage.repair(),
    () => damage.moveFile(),
    () => values.backUp(operator.pick(operator.running)),
    () => damage.read(),
    () => damage.loseDisk(),
    () => restart(operator.pick(members), () => operator.wait(5000)),
    () => restart(operator.pick(members), () => damage.read()),
    async () => {
      const down = operator.pick(members);
      await restart(down, async () => {
        damage.flipBit(members.filter((id) => id !== down));
        await operator.wait(CACHED_MS);
        await damage.read();
        await values.backUp(operator.pick(operator.running));
      });
    },
    async () => {
      if (operator.running.includes('d')) return;
      await operator.add('d');
      await operator.untilReady('d');
    },
  ];
  damage.flipBit();
  values.use();
  for (let left = 2 + random.below(STEPS_MAX); left > 0; left--) {
    await operator.pick(steps)();
    await operator.wait(2000);
  }
  await values.backUp(operator.pick(operator.running));
  for (let left = random.below(STEPS_MAX); left > 0; left--) await damage.repair();

  await values.checkAll(operator.running);
  await checkReaders(operator, values, operator.pick(operator.running));
  await checkRestore(operator, values);
});
