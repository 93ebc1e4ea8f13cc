import { once as runOnce } from '../../packages/client/src/once.js';
import { ADDRESS_OPTIONS } from './client.js';
import type { Command } from './command.js';
import { parseWithCommand, refuse, runCommand } from './run-command.js';

export const once: Command = {
  usage: ['NAME -- COMMAND...'],
  description: `For cron on several machines: runs COMMAND if no machine has claimed NAME yet, and exits with
its status. If NAME is already claimed, it exits with 0. A claim lasts 90 days, even if COMMAND
fails.`,
  options: ADDRESS_OPTIONS,
  examples: ['paxmesh once "bill-$(date +%F)" -- ./bill.sh'],

  async run(args) {
    const { name, command, requests } = parseWithCommand(args, this.options);
    const run = async (): Promise<void> => {
      process.exitCode = await runCommand(command);
    };
    await runOnce(requests, name, run).catch(refuse);
  },
};
