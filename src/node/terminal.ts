// The one place where the command and the server print. Control characters are escaped, because a name or a value must not be able
// to add lines or to send commands to a terminal.
import { printable } from '../../packages/client/src/printable.js';

/** Prints each text as exactly one line. */
export function print(...lines: readonly string[]): void {
  process.stdout.write(lines.map((line) => `${printable(line)}\n`).join(''));
}

/** Prints the first line, and the others indented below it. */
export function printBlock([first = '', ...others]: readonly string[]): void {
  print(first);
  for (const line of others) print(`  ${line}`);
}

export function printJson(json: string): void {
  print(oneLine(json));
}

/** Removes line ends and tabs from JSON. They are only white space, because strings escape theirs. */
export function oneLine(json: string): string {
  return json.replace(/[\r\n\t]+/g, ' ');
}

/** Prints a stored value. Another program gets exactly its bytes, and a terminal keeps only its line ends and tabs. */
export function printValue(bytes: Uint8Array): void {
  if (!process.stdout.isTTY) process.stdout.write(bytes);
  else
    process.stdout.write(
      `${Buffer.from(bytes)
        .toString()
        .replaceAll('\r\n', '\n')
        .replace(/[^\n\t]+/g, printable)}\n`,
    );
}

/** Prints to standard error. Further lines of a message are indented, so that none can pass for a message of its own. */
export function printError(message: string): void {
  process.stderr.write(
    `${message
      .split(/\n {0,2}/)
      .map(printable)
      .join('\n  ')}\n`,
  );
}
