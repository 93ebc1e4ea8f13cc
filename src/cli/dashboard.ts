import { localNodes } from '../node/local-node-file.js';
import { print } from '../node/terminal.js';
import { type Command, CommandFailed, parse } from './command.js';

export const dashboard: Command = {
  usage: [''],
  description: `Prints a link to the dashboard of each app and each paxmesh serve that you run on this machine without
tokens. A link gives admin rights, so keep it to yourself.`,
  options: {},
  examples: ['paxmesh dashboard'],

  async run(args) {
    parse(args, this.options);
    const links = localNodes().flatMap(({ link }) => link ?? []);
    if (links.length > 0) return print(...links);
    throw new CommandFailed(
      'this user runs no node on this machine whose dashboard needs a link; for paxmesh dev or a node with tokens, open its address',
    );
  },
};
