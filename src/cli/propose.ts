import { randomUUID } from 'node:crypto';
import { print, printJson } from '../node/terminal.js';
import { CLIENT_OPTIONS, parseCall, TIMEOUT_OPTION, timeoutQuery } from './client.js';
import { type Command, CommandFailed } from './command.js';
import { readValue, VALUE_OPTIONS } from './value.js';

export const propose: Command = {
  usage: ['[VALUE]'],
  description: `Commits a value and prints its position in the log. Without VALUE, it reads standard input. JSON is
stored as JSON, other text as text, and anything else as bytes.`,
  options: {
    machine: { type: 'string', value: 'NAME', help: 'the state machine that applies it (default log)' },
    ...VALUE_OPTIONS,
    key: {
      type: 'string',
      value: 'KEY',
      help: 'idempotency key: repeats commit nothing, for at least ten minutes and up to 24 hours',
    },
    ...TIMEOUT_OPTION,
    ...CLIENT_OPTIONS,
  },
  examples: [`paxmesh propose '{"hello":"world"}'`, 'paxmesh propose --key order-17 < order.json'],

  async run(args) {
    const { client, values, words } = parseCall(args, this.options, 1);
    const { body, type } = readValue(words[0], values);
    const key = String(values['key'] ?? randomUUID());
    const headers = {
      'content-type': type,
      'idempotency-key': key,
      ...(values['machine'] === undefined ? {} : { 'paxmesh-machine': String(values['machine']) }),
    };
    const path = client.inGroup(`/proposals?${timeoutQuery(values)}`);
    const text = await client.request('POST', path, body, headers).catch((error: unknown) => {
      const isUnknown = error instanceof CommandFailed && error.outcome !== 'none';
      if (!isUnknown || error.json !== null) throw error;
      throw new CommandFailed(`${error.message}; to repeat it safely, add --key ${key}`);
    });
    if (client.json) return printJson(text);
    const answer = JSON.parse(text) as { instanceId: number; index: number; result: unknown };
    print(`committed at instance ${answer.instanceId}, index ${answer.index}; result ${JSON.stringify(answer.result)}`);
  },
};
