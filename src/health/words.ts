import { NOWHERE } from '../base/no-address.js';
import { shellWord } from '../base/shell-word.js';

const AND = new Intl.ListFormat('en-GB');
const NAMES_MAX = 5;

/** Returns "a, b and c", or "a, b, c, d and 20 more". */
export function listOf(names: readonly string[]): string {
  if (names.length <= NAMES_MAX) return AND.format(names);
  return AND.format([...names.slice(0, NAMES_MAX - 1), `${names.length - NAMES_MAX + 1} more`]);
}

/** Returns "node a", or "nodes a and b". */
export function named(noun: string, names: readonly string[]): string {
  return `${noun}${names.length === 1 ? '' : 's'} ${listOf(names)}`;
}

export function counted(count: number, noun: string, plural = `${noun}s`): string {
  return `${count} ${count === 1 ? noun : plural}`;
}

export function timeOf(ms: number): string {
  const seconds = Math.floor(ms / 1000);
  if (seconds < 120) return `${seconds} s`;
  if (seconds < 7200) return `${Math.floor(seconds / 60)} min`;
  return seconds < 2 * 86_400 ? `${Math.floor(seconds / 3600)} h` : `${Math.floor(seconds / 86_400)} days`;
}

/** Returns a member's address, or what its placeholder means. */
export function memberAddress(url: string): string {
  if (url === NOWHERE) return 'inside your app';
  // A node of a pool has a placeholder until a process has run it.
  return url.endsWith('.invalid') ? 'no address yet' : url;
}

/** Returns a `paxmesh` command for a group. */
export function commandFor(group: string, ...words: readonly string[]): string {
  return ['paxmesh', ...words, ...(group === 'main' ? [] : ['--group', group])].map(shellWord).join(' ');
}
