import { isPaxmeshError, PaxmeshError } from '../../packages/client/src/errors.js';
import { acquireLock } from '../../packages/client/src/lock.js';
import { printError } from '../node/terminal.js';
import { ADDRESS_OPTIONS } from './client.js';
import { type Command, milliseconds } from './command.js';
import { parseWithCommand, refuse, runCommand } from './run-command.js';

/** EX_TEMPFAIL: try again later. */
const NOT_GRANTED = 75;
/**
 * The client reports a lost lock a tenth of its time before it can end. The command has half of that time to exit
 * before it is killed.
 */
const GRACE_SHARE = 0.05;

export const lock: Command = {
  usage: ['NAME [--ttl 10s] [--wait 30s] -- COMMAND...'],
  description: `Runs COMMAND while holding the lock NAME, and exits with its status, or with ${NOT_GRANTED} if the
lock was not granted in time. If the lock is lost, or this process gets a signal, COMMAND and
everything it has started are stopped. PAXMESH_FENCE is the fence of the lock.`,
  options: {
    ttl: { type: 'string', value: 'TIME', help: 'how long the lock lasts if this process dies', default: '10s' },
    wait: { type: 'string', value: 'TIME', help: 'how long to wait for the lock', default: '0s' },
    owner: { type: 'string', value: 'NAME', help: 'the name that others see (default HOST:PID)' },
    ...ADDRESS_OPTIONS,
  },
  examples: ['paxmesh lock billing --wait 30s -- node billing.js'],

  async run(args) {
    const { name, values, command, requests } = parseWithCommand(args, this.options);
    const ttlMs = milliseconds('ttl', values['ttl']);
    const options = {
      ttlMs,
      waitMs: milliseconds('wait', values['wait']),
      owner: values['owner'] as string | undefined,
    };
    const held = await acquireLock(requests, name, options).catch((error: unknown) => {
      return isPaxmeshError(error, 'lock-held') ? error : refuse(error);
    });
    if (held instanceof PaxmeshError) {
      printError(`paxmesh: the lock ${name} is held by ${held.details['owner']}`);
      process.exitCode = NOT_GRANTED;
      return;
    }
    try {
      const env = { PAXMESH_FENCE: String(held.fence) };
      process.exitCode = await runCommand(command, { env, lock: held, graceMs: ttlMs * GRACE_SHARE });
      if (held.isHeld) return;
      printError(`paxmesh: ${(held.signal.reason as Error).message}, so ${command[0]} was stopped`);
    } finally {
      // A failed release must not replace the command's exit status, or a script would repeat work that has succeeded.
      await held.release().catch(({ message }: Error) => {
        printError(`paxmesh: the lock ${name} was not released, so it stays held until it expires: ${message}`);
      });
    }
  },
};
