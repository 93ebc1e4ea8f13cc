// Mistakes in the machines from `defineMachine`, which seeds of the simulator find, or else a scripted test.
import { after, always, instead, type Mutant, mutant, never, scripted, skip } from './mutant.js';

const RACES = 'test/engine/upgrades/rewrite-races.test.ts';
const STALE_ROWS = 'the rows of a migration are refused if they arrive after the cluster has given up on it';
const APPEND = 'const append = (event) => void this.#group.machines.get(STREAM).append(event, context);';

const IN_COMMANDS: readonly Mutant[] = [
  mutant(
    'a command that ran ahead is used after the tables have changed',
    { 'runs-ahead-need-their-tables': instead('ahead !== null') },
    'all-or-nothing',
    'events',
  ),
  mutant(
    'commands run ahead on the changes of one that has failed',
    { 'runs-ahead-end-at-a-refusal': never },
    'all-or-nothing',
    'events',
  ),
  mutant(
    'a command that throws keeps its events',
    {
      'errors-have-no-effects': ['return', 'return (effects.events.forEach(append)) ??'],
      'effects-follow-the-run': after(APPEND),
    },
    'all-or-nothing',
    'events',
  ),
  mutant(
    'a rejected command keeps its events',
    {
      'rejections-have-no-effects': after('if (saved === undefined) effects.events.forEach(append);'),
      'effects-follow-the-run': after(APPEND),
    },
    'all-or-nothing',
    'events',
  ),
  mutant(
    'a rejected command keeps its timers',
    {
      'rejections-have-no-effects': after('for (const [name, timer] of effects.timers) this.#timers.set(name, timer);'),
    },
    'timers-fire-once',
    'events',
  ),
  mutant(
    "a command's events are appended backwards",
    { 'events-keep-their-order': [')', '.toReversed())'] },
    'events-once-in-order',
    'events',
  ),
  mutant('a timer stays when it has fired', { 'fired-timers-are-removed': skip }, 'timers-fire-once', 'events'),
  mutant('a failed timer is not postponed', { 'failed-timers-are-postponed': skip }, 'never-early', 'events'),
  mutant(
    'a timer is dropped when its command fails',
    { 'failed-timers-are-postponed': instead('this.#timers.fired(command);') },
    'due-work-is-done',
    'events',
  ),
  mutant(
    'a timer fires although an earlier command of the value has cleared it',
    { 'cleared-timers-leave-the-lane': instead('') },
    'timers-fire-once',
    'events',
  ),
  mutant('no node wakes up for a date', { 'dates-have-a-deadline': always }, 'due-work-is-done', 'events'),
  mutant(
    'a Map keeps its entries when it is cleared',
    { 'cleared-maps-get-a-table': skip },
    'all-or-nothing',
    'events',
  ),
  mutant(
    'an object is copied when it gets a second place',
    { 'unchanged-rows-join-the-sharing': always },
    'all-or-nothing',
    'events',
  ),
  mutant(
    'a dropped table stays in the checksum',
    { 'dropped-tables-leave-the-checksum': ['-checksum', '0'] },
    'durable-before-sent',
    'events-in-checkpoints',
  ),
];

const IN_INDEXES: readonly Mutant[] = Object.entries({
  'a lookup misses a change in place': { 'lookups-see-changes-in-place': skip },
  'a lookup sees a change of a rejected command': { 'lookups-forget-rejected-commands': instead('if (false)') },
  'an index misses a change of a shared object': { 'shared-objects-make-rows-stale': skip },
  'a watch misses a new entry in its range of an index': { 'ranges-wake-their-watches': always },
  'a watch misses a change of a row that it has looked up': { 'watches-know-their-rows': skip },
  'a watch misses a change of a Map that it has scanned instead of an index': { 'watches-know-their-tables': skip },
}).map(([name, changes]) =>
  scripted(
    name,
    changes,
    'test/features/machines/index-model.test.ts',
    'lookups and watches agree with a sorted scan through undo, checkpoints, repairs and deploys',
  ),
);

const IN_SHARED_OBJECTS: Mutant = scripted(
  'a lookup misses a change of a shared object in its command',
  { 'lookups-see-shared-objects': skip },
  'test/features/machines/indexes.test.ts',
  'a lookup sees that its command has changed a shared object through another place',
);

const IN_DEPLOYS: readonly Mutant[] = [
  mutant(
    'a command runs during a rewrite',
    { 'rewrites-stop-commands': never, 'rewrites-hold-proposals': ['true', 'false'] },
    'rewrites-are-whole',
    'deploys',
  ),
  scripted(
    'the rows of a rewrite are accepted after it was given up on',
    { 'stale-rewrites-are-refused': never },
    RACES,
    STALE_ROWS,
  ),
  mutant(
    "one node's schema speaks for all copies of a request",
    { 'schemas-can-differ': [' && !isFromSchema(this)', ''] },
    'honest-outcome',
    'deploys',
  ),
  mutant('a rewrite begins during another', { 'rewrites-begin-alone': never }, 'rewrites-are-whole', 'deploys'),
  scripted('a rewrite waits forever for a silent runner', { 'silent-runners-expire': skip }, RACES, STALE_ROWS),
  mutant(
    'a migration leaves out the entries that it has changed in place',
    { 'changed-tables-are-rewritten': ['overlay.changed.size === 0', 'true'] },
    'all-or-nothing',
    'deploys',
  ),
  mutant(
    'a field that a deploy has added gets no initial value',
    { 'new-fields-are-initialized': never },
    'honest-outcome',
    'deploys',
  ),
  mutant(
    'a field that migrate has left out gets no initial value',
    { 'left-out-fields-are-not-declared': instead('next.fields') },
    'honest-outcome',
    'deploys',
  ),
  scripted(
    'only the master fires timers, even if it lacks their code',
    { 'timers-follow-their-code': instead('return false;') },
    RACES,
    'a timer fires on the only node that has its function, although another one is the master',
  ),
];

export const EVENT_MUTANTS: readonly Mutant[] = [...IN_COMMANDS, ...IN_INDEXES, IN_SHARED_OBJECTS, ...IN_DEPLOYS];
