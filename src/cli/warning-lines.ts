import { fromMessage, headlineOf, named, type Warning } from '../health/index.js';

/** A command moves to its own line if it wouldn't fit into this width. */
const COLUMNS = 100;

/** Returns the verdict, and a short paragraph for each warning. `tolerance` says how many nodes can fail. */
export function warningLines(warnings: readonly Warning[], tolerance: string | null): readonly string[] {
  const headline = `${headlineOf(warnings)}${tolerance === null ? '' : ` (${tolerance})`}`;
  return ['', headline, ...warnings.flatMap((warning) => ['', ...linesOf(warning)])];
}

/** Returns the lines of a node's error message. If its advice has commands to copy, that is laid out as in a warning. */
export function errorLines(message: string): readonly string[] {
  const [first = '', ...items] = message.split('\n');
  const { summary, advice } = fromMessage(first);
  const hasCommands = advice.some(({ command }) => command !== undefined);
  return [...(hasCommands ? [summary, ...adviceLines(advice)] : [first]), ...items];
}

function linesOf({ severity, groups, summary, cause, advice }: Warning): readonly string[] {
  return [
    `${severity}: ${groups.length === 0 ? '' : `${named('group', groups)}: `}${summary}`,
    ...(cause === undefined ? [] : [`  ${cause}`]),
    ...adviceLines(advice),
  ];
}

function adviceLines(advice: Warning['advice']): readonly string[] {
  return advice.flatMap(({ text, command }) => {
    if (command === undefined) return `  ${text}`;
    return text.length + command.length < COLUMNS - 4 ? `  ${text}: ${command}` : [`  ${text}:`, `    ${command}`];
  });
}
