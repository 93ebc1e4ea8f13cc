// Mistakes in the events and timers of defined machines, which seeds of the simulator find, or else a scripted test.
import { after, always, instead, type Mutant, mutant, never, scripted, skip } from './mutant.js';

export const EVENT_MUTANTS: readonly Mutant[] = [
  mutant('appended events stay in the outbox', { 'appended-events-leave': skip }, 'events-once-in-order', 'events'),
  mutant(
    'the newest events are appended first',
    { 'oldest-events-go-first': instead('return [...this.#ordered].at(-1);') },
    'events-once-in-order',
    'events',
  ),
  mutant(
    "a command's events are appended backwards",
    { 'events-keep-their-order': [';', '.toReversed();'] },
    'events-once-in-order',
    'events',
  ),
  mutant(
    'a command that throws loses its events and timers',
    { 'only-rejections-drop-effects': ['throw error;', "{ ending ??= 'rejected'; throw error; }"] },
    'events-once-in-order',
    'events',
  ),
  mutant(
    'a rejected command keeps its events and timers',
    { 'rejections-drop-effects': skip },
    'events-once-in-order',
    'events',
  ),
  mutant(
    'a timer that halts the group counts as fired',
    { 'halted-timers-stay': [" && ending !== 'halted'", ''] },
    'timers-fire-once',
    'events-in-checkpoints',
  ),
  mutant(
    'waiting events are lost with a checkpoint',
    {
      'outbox-is-restored': after('for (const row of [...this.#ordered]) this.#rows.replace(nameOf(row), undefined);'),
    },
    'events-before-answer',
    'events-on-full-disks',
  ),
  mutant(
    'a snapshot lacks the timers',
    { 'snapshots-have-timers': instead('timers: []'), 'digests-have-timers': instead('') },
    'timers-fire-once',
    'events-in-checkpoints',
  ),
  mutant('a timer stays when it has fired', { 'halted-timers-stay': never }, 'timers-fire-once', 'events'),
  mutant('a timer fires although it was cleared', { 'only-due-timers-fire': never }, 'timers-fire-once', 'events'),
  mutant(
    'a postponed timer fires at its former time',
    { 'timers-wait-for-their-time': instead('true') },
    'never-early',
    'events',
  ),
  mutant(
    'a replaced timer fires with its former command',
    { 'timers-have-their-command': instead('true') },
    'timers-fire-once',
    'events',
  ),
  mutant('no node wakes up for a date', { 'dates-have-a-deadline': always }, 'due-work-is-done', 'events'),
  mutant(
    'waiting events are only appended when a timer fires',
    {
      'events-have-a-deadline': instead('this.#eventsAt = NEVER;'),
      'events-join-any-value': ['&&', '&& now >= this.#timersAt &&'],
    },
    'due-work-is-done',
    'events',
  ),
  mutant(
    'an answer does not wait for the events',
    { 'answers-wait-for-events': always },
    'events-before-answer',
    'events',
  ),
  scripted(
    'the answer to a repeat does not wait for the events',
    { 'repeats-wait-for-events': instead('result') },
    'test/features/streams/machine-events.test.ts',
    'a repeat waits for the events of the first command',
  ),
  scripted(
    'the state of an idempotency key hides that events are waiting',
    { 'outcomes-name-waiting-events': instead('false &&') },
    'test/features/streams/machine-events.test.ts',
    'if only the events are late, the error, a repeat and the state of the key all say that the command was committed',
  ),
  mutant(
    'a reader is not told of waiting events',
    { 'waiting-events-are-incomplete': never },
    'events-before-answer',
    'events',
  ),
  mutant(
    'a checkpoint hides where the last events are',
    { 'outbox-is-restored': instead('this.#appends = [];') },
    'events-before-answer',
    'events-in-checkpoints',
  ),
];
