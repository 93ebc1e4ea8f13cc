import { headlineOf, named, type Warning } from '../health/index.js';

/** A command moves to its own line if it wouldn't fit into this width. */
const COLUMNS = 100;

/** Returns the verdict, and a short paragraph for each warning. `tolerance` says how many nodes can fail. */
export function warningLines(warnings: readonly Warning[], tolerance: string | null): readonly string[] {
  const headline = `${headlineOf(warnings)}${tolerance === null ? '' : ` (${tolerance})`}`;
  return ['', headline, ...warnings.flatMap((warning) => ['', ...linesOf(warning)])];
}

function linesOf({ severity, groups, summary, cause, advice }: Warning): readonly string[] {
  const details = advice.flatMap(({ text, command }) => {
    if (command === undefined) return text;
    return text.length + command.length < COLUMNS - 4 ? `${text}: ${command}` : [`${text}:`, `  ${command}`];
  });
  return [
    `${severity}: ${groups.length === 0 ? '' : `${named('group', groups)}: `}${summary}`,
    ...[...(cause === undefined ? [] : [cause]), ...details].map((line) => `  ${line}`),
  ];
}
