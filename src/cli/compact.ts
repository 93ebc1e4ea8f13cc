// `paxmesh compact`. Each node has its own files, so a failed request must never move on to another node.
import type { RemainingValues } from '../engine/views.js';
import { printBlock, printError, printJson } from '../node/terminal.js';
import { CLIENT_OPTIONS, Client, urlsIn } from './client.js';
import { type Command, CommandFailed, parse } from './command.js';

/** A compaction covers all groups, so there is no --group. */
const { group: _, ...OPTIONS } = CLIENT_OPTIONS;

export const compact: Command = {
  usage: [''],
  description: `Returns when trimmed values and removed groups have left the files of each node in --url. The nodes copy
their whole log, one after the other, and keep serving. That includes the values of streams whose deletion is
beyond the retention's limits; for later ones, it says when to compact again. Other nodes and backups aren't changed.`,
  options: OPTIONS,
  examples: ['paxmesh compact --url http://10.0.0.1:7001,http://10.0.0.2:7001,http://10.0.0.3:7001'],

  async run(args) {
    const { values } = parse(args, this.options);
    let failures = 0;
    const urls = urlsIn(values);
    for (const url of urls) {
      const client = new Client({ ...values, url });
      try {
        const answer = await client.longRequest('POST', '/v1/compaction');
        if (client.json) printJson(answer);
        else printBlock(describe(JSON.parse(answer)));
      } catch (error) {
        if (!(error instanceof CommandFailed) || urls.length === 1) throw error;
        printError(error.json ?? `paxmesh: ${new URL(url).host}: ${error.message}`);
        failures += 1;
      }
    }
    if (failures > 0) throw new CommandFailed(`the compaction failed on ${failures} of ${urls.length} nodes`);
  },
};

function describe({ node, remaining = [] }: { node: string; remaining?: readonly RemainingValues[] }): string[] {
  const notes = remaining.map(({ group, detail }) => `group ${group}: ${detail}`);
  return [`node ${node}: trimmed values and removed groups have left its files`, ...notes];
}
