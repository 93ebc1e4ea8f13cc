// Runs a chaos scenario: `npm run chaos -- NAME`.
import { fail, print } from '../../scripts/program.js';
import { suggestion } from '../../src/base/nearest-name.js';
import { namespaceFault } from './machines.js';
import { optionsFrom, optionsHelp } from './options.js';
import { Run } from './scenario.js';
import { SCENARIOS } from './scenarios.js';

const USAGE = `usage: npm run chaos -- NAME [options]

Runs real servers on this machine while faults strike. A run ends with PASSED and status 0, or at the first violation with FAILED
and status 1, and then keeps the servers' logs.

${[...SCENARIOS].map(([name, { summary }]) => `  ${name.padEnd(8)} ${summary}`).join('\n')}

Every scenario has --seed and --minutes. "npm run chaos -- NAME --help" describes a scenario, with its options and their defaults.

${optionsHelp()}`;

const [name = '', ...args] = process.argv.slice(2);
if (name === '--help') {
  print(USAGE);
  process.exit(0);
}
const names = [...SCENARIOS.keys()];
const mistake = /^\w/.test(name) ? `there is no scenario ${name}${suggestion(name, names)}` : 'name a scenario first';
const scenario = SCENARIOS.get(name) ?? fail(`${mistake}; the scenarios are ${names.join(', ')}`);
const usage = `usage: npm run chaos -- ${name} [options]\n\n${scenario.description}\n\n${optionsHelp(scenario.defaults)}`;
const options = optionsFrom(args, scenario.defaults, usage);
const noNamespaces = options.namespaces ? await namespaceFault() : null;
if (noNamespaces !== null) fail(`--namespaces needs Linux, root and iproute2: ${noNamespaces}`);
process.exit((await new Run(name, scenario, options).execute()) ? 0 : 1);
