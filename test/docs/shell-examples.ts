// Runs the shell examples of a document. An example is a code block that begins with "```console test": lines after "$ " are
// commands, the others are their output. In the output every number matches any number, every id of hexadecimal
// digits any such id, every name of a node any such name, and "…" matches any text.
import assert from 'node:assert/strict';
import { type ChildProcess, spawn } from 'node:child_process';
import { watched } from '../children.js';

export interface Example {
  readonly command: string;
  readonly output: string;
  /** The output ends in "^C": the command runs until it is interrupted. */
  readonly isInterrupted: boolean;
}

const HANGS_MS = 120_000;

/** `kind` is the word after "console". */
export function examplesOf(markdown: string, kind = 'test'): Example[] {
  const pattern = new RegExp(`^\`\`\`console ${kind}\\n([\\s\\S]*?)^\`\`\`$`, 'gm');
  const blocks = [...markdown.matchAll(pattern)].map(([, block = '']) => block);
  return blocks.flatMap((block) => {
    const [before, ...steps] = block.replace(/\\\n\s*/g, '').split(/^\$ /m);
    assert.equal(before, '', 'an example begins with a command');
    return steps.map((step) => {
      const [command = '', ...lines] = step.trimEnd().split('\n');
      const isInterrupted = lines.at(-1) === '^C';
      return { command, output: (isInterrupted ? lines.slice(0, -1) : lines).join('\n').trim(), isInterrupted };
    });
  });
}

/** An interrupted command may already have printed more. */
export function outputPattern({ output, isInterrupted }: Example): RegExp {
  const escaped = output.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&');
  const anyNumber = escaped.replace(/\b(?:[0-9a-f]{16}|[0-9a-f]{8})\b|\d+(\\\.\d+)?/g, (text) => {
    return /[a-f]/.test(text) ? '[0-9a-f]+' : '\\d+(\\.\\d+)?';
  });
  const anyNode = anyNumber.replace(/"node":"[a-z]"/g, '"node":"[a-z]"');
  return new RegExp(`^${anyNode.replaceAll('…', '[^]*')}${isInterrupted ? '' : '$'}`);
}

/**
 * Returns the commands of the blocks `sh` that have their output in the next block. Readers paste each block as a whole, so it has no
 * "$ ". After "^C", the next command prints the same, and may frame it differently.
 */
export function pastedIn(markdown: string): Example[] {
  return [...markdown.matchAll(/^```sh\n((?:[^`].*\n)+)```\n\n```\n([\s\S]*?)^```$/gm)].flatMap(
    ([, block = '', output = '']) => {
      const [text = '', after] = output.trim().split('\n^C');
      if (after === undefined) return [{ command: block.trim(), output: text, isInterrupted: false }];
      const [first = '', ...others] = block.trim().split('\n');
      const frames = text.replace(/^(?:data: |id: .*\n|\n)/gm, '');
      return [
        { command: first, output: text, isInterrupted: true },
        ...others.map((command) => ({ command, output: frames, isInterrupted: true })),
      ];
    },
  );
}

/** Variables that a command sets are there for the next one. */
export class Shell {
  readonly #options: { readonly cwd: string; readonly env: NodeJS.ProcessEnv };
  readonly #bash: ChildProcess;

  constructor(options: { cwd: string; env: NodeJS.ProcessEnv }) {
    this.#options = options;
    this.#bash = watched(spawn('bash', { ...options, stdio: 'pipe' }));
  }

  /** Returns the output of a command that exits on its own. */
  run(command: string): Promise<string> {
    const end = `end-of-output-${Math.random()}`;
    const output = outputUntil(this.#bash, (text) => text.includes(end));
    this.#bash.stdin?.write(`{ ${command}\n} 2>&1; echo ${end}\n`);
    return output.then((text) => text.slice(0, text.indexOf(end)));
  }

  /** Returns the output of a command that is interrupted as soon as it has printed what is expected. */
  async runUntil(command: string, expected: RegExp): Promise<string> {
    const child = watched(
      spawn('bash', ['-c', `exec 2>&1\n${command}`], { ...this.#options, stdio: 'pipe', detached: true }),
    );
    try {
      return await outputUntil(child, (text) => expected.test(text.trim()));
    } finally {
      if (child.exitCode === null) process.kill(-Number(child.pid), 'SIGINT');
    }
  }

  close(): void {
    this.#bash.kill();
  }
}

function outputUntil(child: ChildProcess, isComplete: (text: string) => boolean): Promise<string> {
  return new Promise((resolve, reject) => {
    let text = '';
    const read = (piece: string) => {
      text += piece;
      if (isComplete(text)) finish();
    };
    const fail = () => finish(new Error(`the command did not print what was expected, but:\n${text}`));
    const timer = setTimeout(fail, HANGS_MS);
    const finish = (error?: Error) => {
      clearTimeout(timer);
      child.stdout?.off('data', read);
      child.off('exit', fail);
      if (error === undefined) resolve(text);
      else reject(error);
    };
    child.stdout?.setEncoding('utf8').on('data', read);
    child.once('exit', fail);
  });
}
