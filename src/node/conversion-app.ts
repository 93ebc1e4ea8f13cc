// Gives a conversion what it needs of the app and of this process: the machines, and the limit for the state.
import type { ConversionApp } from '../migrations/protocol-1/conversion.js';
import { MAIN } from '../state/system/groups.js';
import type { Config } from './config/config.js';
import { loadMachines } from './load-machines.js';
import { heapMegabytesFor, processMemory } from './process-memory.js';

const MEGABYTE = 1024 * 1024;
const LIMIT_MS = 60_000;

/** Throws ConfigError. */
export async function conversionApp(
  settings: Pick<Config, 'allowChangedReplay' | 'machines' | 'stateBytesMax'>,
): Promise<ConversionApp> {
  const machines = settings.machines === null ? undefined : await loadMachines(settings.machines, [MAIN]);
  const { stateBytesMax } = processMemory(settings.stateBytesMax);
  const tooLarge = (bytes: number): string => {
    const [needed, most] = [Math.ceil(bytes / MEGABYTE), Math.floor(stateBytesMax / MEGABYTE)];
    const advice =
      settings.stateBytesMax === null
        ? `run this command and every node with NODE_OPTIONS=--max-old-space-size=${heapMegabytesFor(bytes)}`
        : 'raise PAXMESH_STATE_BYTES_MAX, here and on every node';
    return `the converted state needs ${needed} MB, but a node like this process only has room for ${most} MB; ${advice}`;
  };
  return {
    definitions: machines?.definitions ?? [],
    lowLevel: (group) => machines?.(group) ?? [],
    limitMs: LIMIT_MS,
    allowChangedReplay: settings.allowChangedReplay,
    stateBytesMax,
    tooLarge,
  };
}
