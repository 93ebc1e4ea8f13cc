// Records what a low-level machine does with a log. Then replays that log on new machines and changes one circumstance each
// time, so that a difference has only one explanation.
import { isUtf8 } from 'node:buffer';
import { setTimeout as sleep } from 'node:timers/promises';
import { canSnapshot, type Draft } from '../../state/state-machine.js';
import { CLOCK_SHIFT_MS, STEP_MS, withClock, withTimersFired } from './clock.js';
import { contrast, type Entry, isSame, Replica, type State, shown, textOf } from './replica.js';
import { BrokenRule, type Rule } from './rules.js';

/** After this many entries, only a few states are read and restored, so that a long log doesn't slow the test down. */
const STATES_MAX = 20;
const QUERIES_MAX = 20;
/** How many timers fire after the last command. A machine can have one that repeats. */
const LAST_TIMERS = 3;
/** How many commands a timer can need, besides one for each entry of the log. */
const DUE_COMMANDS_MAX = 20;
/** A later time of the group is a date. */
const DUE_MS_MAX = Date.UTC(2000, 0);
const READERS = ['beforePropose', 'due', 'query', 'digest', 'snapshot'] as const;

export const START = 'the start, before any command';

/** How a replay differs from the recording. */
interface Change {
  readonly hasOtherClock?: boolean;
  readonly firesTimers?: boolean;
  readonly skipsFailed?: boolean;
  readonly without?: (typeof READERS)[number];
  /** A restored machine can write the same state in another order. Its state is only read at the start and the end. */
  readonly isRestored?: boolean;
}

export class Trial {
  readonly #open: () => Promise<Replica>;
  readonly #first: Replica;
  readonly #drafts: readonly Draft[];
  readonly #queries: readonly (string | null)[];
  readonly #log: Entry[] = [];
  /** States that are always read and restored. */
  readonly #milestones = new Set<Entry>();
  /** Calls that can return something else for the same state, such as a snapshot with a date. */
  readonly #unsteady = new Set<string>();

  constructor(open: () => Promise<Replica>, first: Replica, drafts: readonly Draft[]) {
    this.#open = open;
    this.#first = first;
    this.#drafts = drafts;
    this.#queries = queriesFor(drafts);
  }

  /** Applies the commands with `version`, and again with the machine's own, because results show the earlier state. */
  async run(version: number): Promise<readonly Entry[]> {
    const { machine } = this.#first;
    await this.#record(version);
    const [start, ...entries] = this.#log as [Entry, ...Entry[]];
    const twin = await this.#open();
    await this.#expect('create', () => this.#compare(twin, start));
    await this.#expect('deterministic', () => this.#replay(twin, entries, { hasOtherClock: true }));
    // A database can use a timer to write later.
    if (machine.checkpointInstance === undefined)
      await this.#expect('timer', async () => this.#replay(await this.#open(), entries, { firesTimers: true }));
    await this.#shareInstance(entries);
    if (entries.some(hasThrown)) await this.#replay(await this.#open(), entries, { skipsFailed: true });
    for (const without of READERS.filter((method) => machine[method] !== undefined)) {
      await this.#expect(`${without}Changes`, async () => this.#replay(await this.#open(), this.#log, { without }));
    }
    if (machine.shadow !== undefined) {
      const shadow = twin.machine.shadow?.();
      if (shadow === undefined || shadow === twin.machine || !canSnapshot(Object(shadow))) {
        throw twin.broken('shadow', start, 'it returns no other machine with snapshot and restore');
      }
      await this.#expect('shadow', () => this.#replay(new Replica(shadow), this.#log, { without: 'query' }));
    }
    if (!canSnapshot(machine)) return entries;
    // A command explains a fault better than the empty state does.
    const saved = [...entries, start].filter(({ state }) => state !== undefined);
    for (const entry of saved) {
      await this.#expect('restore', async () => this.#restore(await this.#open(), entry), entry);
    }
    for (const entry of saved) if (this.#milestones.has(entry)) await this.#restoreInOtherWays(entry);
    return entries;
  }

  async #record(firstVersion: number): Promise<void> {
    const replica = this.#first;
    const { version: ownVersion = 1 } = replica.machine;
    const wallMs = Date.now();
    let [version, timeMs] = [firstVersion, 0];
    const add = async (command: string, sent?: Draft, isMilestone = false): Promise<Entry> => {
      const context = { instance: this.#log.length, index: 0, timeMs, wallMs: wallMs + timeMs, version };
      const former = version === firstVersion ? '' : ` after version ${firstVersion}`;
      const label = firstVersion === ownVersion ? command : `${command}, with version ${version}${former}`;
      const entry: Entry = { label, context, sent };
      if (this.#log.push(entry) > 1) {
        const draft = sent === undefined ? replica.due(entry) : replica.beforePropose(entry, sent);
        if ('bytes' in draft) {
          entry.draft = draft;
          entry.outcome = withClock(0, () => replica.apply(entry, draft));
          replica.commit(entry);
        } else entry.outcome = draft;
      }
      if (isMilestone) this.#milestones.add(entry);
      if (isMilestone || this.#log.length <= STATES_MAX) entry.state = await replica.state(entry, this.#queries);
      return entry;
    };
    const dueAtMs = () => this.#dueAtMs(last);
    const fire = async (command: string): Promise<void> => {
      const firedFor = dueAtMs();
      for (let left = this.#log.length + DUE_COMMANDS_MAX; dueAtMs() <= firedFor; left--, timeMs += 1) {
        last = await add(`the command of due after ${command}`);
        if (left > 0 && !hasThrown(last)) continue;
        // The machine may no longer have the rules of the former version.
        if (version < ownVersion) return;
        const found = hasThrown(last) ? `apply throws ${Object(last.outcome).throws}` : `dueAtMs stays ${dueAtMs()}`;
        throw replica.broken('dueCommand', last, found);
      }
    };
    const { length } = this.#drafts;
    let last: Entry = await add(START, undefined, true);
    for (const again of ['', ' (sent again)']) {
      let command = '';
      for (const [index, sent] of this.#drafts.entries()) {
        command = `command ${index + 1} of ${length}${again}, ${shown(sent.bytes)}`;
        timeMs += STEP_MS;
        last = await add(command, sent, again === '' && [length >> 1, length].includes(index + 1));
        if (dueAtMs() <= timeMs) await fire(command);
      }
      for (let count = 0; count < LAST_TIMERS && Number.isFinite(dueAtMs()); count++) {
        timeMs = Math.max(timeMs, Math.ceil(dueAtMs()));
        await fire(command);
      }
      version = ownVersion;
    }
    last.state ??= await replica.state(last, this.#queries);
    await sleep(2);
    const { answers, chunks } = await withClock(CLOCK_SHIFT_MS, () => replica.state(last, this.#queries));
    for (const [call, answer] of answers) {
      if (call.startsWith('query') && !isSame(answer, last.state.answers.get(call))) this.#unsteady.add(call);
    }
    if (replica.writesLater || !bytesOf(chunks).equals(bytesOf(last.state.chunks))) this.#unsteady.add('snapshot');
  }

  /** Returns Infinity if the machine has no timer. */
  #dueAtMs(entry: Entry): number {
    const { due, dueAtMs = null } = this.#first.machine;
    if (dueAtMs === null || dueAtMs === Infinity) return Infinity;
    const wrong = (found: string) => this.#first.broken('dueAtMs', entry, found);
    if (typeof dueAtMs !== 'number' || Number.isNaN(dueAtMs)) throw wrong(`it is ${shown(dueAtMs)}`);
    if (due === undefined) throw wrong('the machine has no method due');
    if (dueAtMs > DUE_MS_MAX) throw wrong(`it is ${dueAtMs}, but the group's time is ${entry.context.timeMs}`);
    return dueAtMs;
  }

  /** Applies the commands in one instance, as a busy group would, and compares that with one instance for each. */
  async #shareInstance(entries: readonly Entry[]): Promise<void> {
    const { beforePropose, checkpointInstance, commit } = this.#first.machine;
    if (beforePropose !== undefined || (checkpointInstance !== undefined && commit === undefined)) return;
    const sent = entries.filter((entry) => entry.sent !== undefined).slice(0, this.#drafts.length);
    const [first, last] = [sent[0], sent.at(-1)] as [Entry, Entry];
    const run = async (isShared: boolean, commitsEach: boolean) => {
      const replica = await this.#open();
      const outcomes = sent.map((entry, index) => {
        const position = isShared ? { index } : { instance: entry.context.instance };
        const outcome = replica.apply({ ...entry, context: { ...first.context, ...position } }, entry.draft as Draft);
        if (commitsEach || entry === last) replica.commit(commitsEach ? entry : first);
        return outcome;
      });
      const { answers, chunks } = await replica.state(last, [null]);
      return { outcomes, text: textOf(answers.get('query(null)')) + bytesOf(chunks).toString() };
    };
    const shared = await run(true, false);
    const { outcomes } = commit === undefined ? shared : await run(true, true);
    for (const [index, entry] of sent.entries()) {
      if (isSame(shared.outcomes[index], outcomes[index])) continue;
      throw this.#first.broken(
        'uncommitted',
        entry,
        `the answer is ${contrast(shared.outcomes[index], outcomes[index])}`,
      );
    }
    const alone = await run(false, true);
    const accepted = (run: typeof alone) => run.outcomes.map((outcome) => 'result' in outcome).join();
    // Shorter texts can be a part of any snapshot.
    const isLost = (word: string) => word.length > 2 && alone.text.includes(word) && !shared.text.includes(word);
    const lost = this.#drafts.flatMap(wordsOf).find(isLost);
    if (lost !== undefined && accepted(alone) === accepted(shared))
      throw this.#first.broken('sharedInstance', last, `the state lacks ${lost}`);
  }

  async #replay(replica: Replica, entries: readonly Entry[], change: Change): Promise<void> {
    let skipped: Entry | undefined;
    try {
      for (const entry of entries) {
        if (change.skipsFailed && hasThrown(entry)) skipped = entry;
        this.#apply(replica, entry, change);
        if (!change.isRestored || entry === entries.at(-1)) await this.#compare(replica, entry, change);
      }
    } catch (error) {
      if (skipped === undefined || !(error instanceof BrokenRule)) throw error;
      const how = `it throws ${Object(skipped.outcome).throws}; without this command, `;
      throw error.causedBy(replica.machine.name, 'halfway', skipped.label, how);
    }
  }

  #apply(replica: Replica, entry: Entry, change: Change = {}): void {
    const { sent, draft, context } = entry;
    if (sent !== undefined && change.without !== 'beforePropose') replica.beforePropose(entry, sent);
    if (draft === undefined) return;
    if (sent === undefined && change.without !== 'due') replica.due(entry);
    if (!change.skipsFailed || !hasThrown(entry)) {
      const applyNow = () => replica.apply(entry, draft);
      const apply = change.firesTimers ? () => withTimersFired(applyNow) : applyNow;
      // The clock also jumps between commands, because a machine could measure a duration.
      const outcome = change.hasOtherClock
        ? withClock(CLOCK_SHIFT_MS * (1 + (context.instance % 100)), apply)
        : apply();
      if (!isSame(outcome, entry.outcome)) throw this.#differs(entry, 'the answer of apply', outcome, entry.outcome);
    }
    replica.commit(entry);
  }

  async #compare(replica: Replica, entry: Entry, { without, isRestored }: Change = {}): Promise<void> {
    if (entry.state === undefined) return;
    const { answers, chunks } = await replica.state(entry, this.#queries, without);
    for (const [call, answer] of answers) {
      const expected = entry.state.answers.get(call);
      if (!this.#unsteady.has(call) && !isSame(answer, expected)) throw this.#differs(entry, call, answer, expected);
    }
    // The files of a database can differ with its history.
    const hasOtherFiles = isRestored && replica.machine.checkpointInstance !== undefined;
    if (chunks === undefined || this.#unsteady.has('snapshot') || hasOtherFiles) return;
    const [bytes, expected] = [bytesOf(chunks), bytesOf(entry.state.chunks)];
    if (bytes.equals(expected)) return;
    // A binary format can have several encodings of one value, and text can have its rows in another order.
    if (isRestored && (!isUtf8(expected) || Buffer.from(bytes).sort().equals(Buffer.from(expected).sort()))) return;
    throw this.#differs(entry, 'the snapshot', bytes, expected);
  }

  /** Restores the state after `entry`, and checks that the machine continues as the first one did. */
  async #restore(replica: Replica, entry: Entry, chunks = copiesOf(entry)): Promise<void> {
    (await replica.restore(entry, chunks))();
    await this.#compare(replica, entry, { isRestored: true });
    await this.#replay(replica, this.#log.slice(entry.context.instance + 1), { isRestored: true });
  }

  async #restoreInOtherWays(entry: Entry): Promise<void> {
    const expect = (rule: Rule, check: (replica: Replica) => Promise<void>) => {
      return this.#expect(rule, async () => check(await this.#open()), entry);
    };
    const applyAll = (replica: Replica, from: number, to?: number): void => {
      for (const each of this.#log.slice(from, to)) this.#apply(replica, each);
    };
    const whole = bytesOf(entry.state?.chunks);
    await expect('split', (replica) => this.#restore(replica, entry, piecesOf(whole)));
    await expect('split', (replica) => this.#restore(replica, entry, whole.length > 0 ? [Buffer.from(whole)] : []));

    // It stops before the end of the log, so that its database only has the last instance when it has finished writing.
    const used = await this.#open();
    const later = this.#log.slice(0, -1).findLast(({ state }) => state !== undefined) ?? entry;
    applyAll(used, 0, later.context.instance + 1);
    await this.#expect('used', () => used.restore(entry, copiesOf(entry)), entry);
    await this.#expect('early', () => this.#compare(used, later, { isRestored: true }));
    await this.#expect('used', () => this.#restore(used, entry), entry);

    const busy = await this.#open();
    const next = entry.context.instance + 1;
    applyAll(busy, 0, next);
    await expect('lateSnapshot', async (replica) => {
      await this.#restore(replica, entry, await busy.snapshot(entry, () => applyAll(busy, next)));
    });
  }

  /** Explains every difference that `check` finds with `rule`. */
  async #expect(rule: Rule, check: () => Promise<unknown>, at?: Entry): Promise<void> {
    try {
      await check();
    } catch (error) {
      if (!(error instanceof BrokenRule)) throw error;
      throw error.causedBy(this.#first.machine.name, rule, at?.label, CIRCUMSTANCES[rule]);
    }
  }

  #differs(entry: Entry, what: string, actual: unknown, expected: unknown): BrokenRule {
    return this.#first.broken('deterministic', entry, `${what} is ${contrast(actual, expected)}`);
  }
}

const CIRCUMSTANCES: Partial<Record<Rule, string>> = {
  create: 'on a second machine, ',
  deterministic: 'on a second machine with another clock, ',
  shadow: 'on the shadow, ',
  timer: 'when the timer has fired, ',
  lateSnapshot: 'when it is restored, ',
  ...Object.fromEntries(READERS.map((method) => [`${method}Changes`, `without calls of ${method}, `])),
};

function hasThrown({ draft, outcome }: Entry): boolean {
  return draft !== undefined && 'throws' in Object(outcome);
}

function bytesOf(chunks: State['chunks']): Buffer {
  return Buffer.concat(chunks ?? []);
}

function copiesOf({ state }: Entry): Buffer[] {
  return (state?.chunks ?? []).map((chunk) => Buffer.from(chunk));
}

/** Single bytes, unless there would be too many. An odd size splits numbers and characters. */
function piecesOf(bytes: Buffer): Buffer[] {
  const size = Math.ceil(bytes.length / 4096) | 1;
  const length = Math.ceil(bytes.length / size);
  return Array.from({ length }, (_, index) => Buffer.from(bytes.subarray(index * size, (index + 1) * size)));
}

/** Guesses what `query` can be asked. */
export function queriesFor(drafts: readonly Draft[]): readonly (string | null)[] {
  return [null, ...[...new Set(drafts.flatMap(wordsOf))].slice(0, QUERIES_MAX)];
}

/** Returns the texts in a command, because they often name what `query` can be asked. */
function wordsOf({ encoding, bytes }: Draft): string[] {
  const text = encoding === 'base64' ? '' : Buffer.from(bytes).toString();
  const words: unknown[] = encoding === 'json' ? Object.values(Object(JSON.parse(text))) : text.split(' ');
  return words.filter((word): word is string => typeof word === 'string' && word !== '' && !(word in {}));
}
