// npm run explore
import { parseOptions, print } from '../../scripts/program.js';
import { type Exploration, explore } from './explorer.js';
import { exploreWith } from './planted.js';
import { MISTAKES, SETTINGS, SLOTS } from './settings.js';
import { exploreSlots } from './slots.js';

const USAGE = `usage: npm run explore -- [--only TEXT] [--mistakes]

Visits every state that a small cluster can reach: every order, loss and repetition of messages, every timer, and disks that
fail at any moment. If two nodes can close an instance with different values, it prints a shortest history that leads there.
Then it visits every state that the members can reach while nodes join, stop, crash and lose their disks. If an acknowledged
write can be lost, or a majority of the voters cannot decide anything, it prints the history, too.

  --only TEXT  explores only the settings, or plants only the mistakes, whose name contains the text
  --mistakes   plants known mistakes in a copy of the protocol and prints the history that shows each`;

const { only, mistakes } = parseOptions(USAGE, {
  only: { type: 'string', default: '' },
  mistakes: { type: 'boolean', default: false },
});

let asExpected = true;
if (mistakes) {
  for (const [mistake, setting] of Object.entries(MISTAKES)) {
    if (!mistake.includes(only)) continue;
    const { history } = await exploreWith(mistake, { ...SETTINGS, ...SLOTS }[setting]);
    asExpected &&= history !== null;
    print(`\n${mistake}: ${history === null ? 'NOT FOUND' : ''}`);
    printHistory(history);
  }
} else {
  print('    states  seconds  setting');
  for (const [name, setting] of Object.entries({ ...SETTINGS, ...SLOTS })) {
    if (!name.includes(only)) continue;
    const started = performance.now();
    const { states, history } = 'values' in setting ? explore(setting) : exploreSlots(setting);
    const seconds = Math.round((performance.now() - started) / 1000);
    asExpected &&= history === null;
    print(`${String(states).padStart(10)}  ${String(seconds).padStart(7)}  ${name}`);
    printHistory(history);
  }
}
process.exitCode = asExpected ? 0 : 1;

function printHistory(history: Exploration['history']): void {
  for (const line of history ?? []) print(`  ${line}`);
}
