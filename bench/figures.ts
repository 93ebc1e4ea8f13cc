// Turns measurements into the tables of docs/benchmarks.md.

export function quantile(values: ArrayLike<number>, share: number): number {
  const sorted = Float64Array.from(values).sort();
  return sorted[Math.min(sorted.length - 1, Math.floor(sorted.length * share))] ?? Number.NaN;
}

export const median = (values: ArrayLike<number>): number => quantile(values, 0.5);

export const count = (value: number): string => Math.round(value).toLocaleString('en');

export const ms = (value: number): string => `${value.toFixed(value < 10 ? 1 : 0)} ms`;

/** Returns a table in Markdown. The first row is its head. */
export function table([head = [], ...rows]: readonly (readonly string[])[]): string {
  const line = (cells: readonly string[]) => `| ${cells.join(' | ')} |`;
  return [line(head), `|${'---|'.repeat(head.length)}`, ...rows.map(line)].join('\n');
}

/** What one system did in one round. */
export interface Round {
  readonly perSecond: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  /** CPU time of all servers for one commit. */
  readonly cpuMicros: number;
}

export const ROUND_COLUMNS = ['commits/s', 'ratio', 'p50', 'p99', 'CPU time'];

/** Returns the medians of the rounds. The ratio is the median of the ratios to `reference` in the same round, with their range. */
export function cellsOf(rounds: readonly Round[], reference: readonly Round[] | undefined): string[] {
  const of = (figure: keyof Round) => median(rounds.map((round) => round[figure]));
  const ratios = reference?.map(({ perSecond }, index) => (rounds[index]?.perSecond ?? Number.NaN) / perSecond);
  const ratio = ratios === undefined ? '' : withRange(ratios, (each) => each.toFixed(2));
  return [count(of('perSecond')), ratio, ms(of('p50Ms')), ms(of('p99Ms')), `${count(of('cpuMicros'))} µs`];
}

/** Returns the median, with the lowest and the highest figure in brackets. */
export function withRange(figures: readonly number[], format: (figure: number) => string): string {
  const [lowest, middle, highest] = [0, 0.5, 1].map((share) => format(quantile(figures, share)));
  return lowest === highest ? `${middle}` : `${middle} (${lowest} to ${highest})`;
}
