// Shows a uPlot chart in the colors of the page.
import { useEffect, useRef } from 'preact/hooks';
import uPlot from 'uplot';

export interface ChartProps {
  readonly label: string;
  readonly data: uPlot.AlignedData;
  /** Called again when the colors change. `color` reads a variable of the style sheet. */
  readonly options: (color: (name: string) => string) => Omit<uPlot.Options, 'width' | 'height'>;
}

const dark = matchMedia('(prefers-color-scheme: dark)');

export function Chart({ label, data, options }: ChartProps) {
  const container = useRef<HTMLDivElement>(null);
  const chart = useRef<uPlot | null>(null);
  useEffect(() => {
    const { current: element } = container;
    if (element === null) return;
    const size = () => ({ width: element.clientWidth, height: element.clientHeight });
    const build = (): void => {
      chart.current?.destroy();
      const style = getComputedStyle(element);
      const color = (name: string) => style.getPropertyValue(`--${name}`).trim();
      chart.current = new uPlot({ ...options(color), ...size() }, data, element);
    };
    build();
    const observer = new ResizeObserver(() => chart.current?.setSize(size()));
    observer.observe(element);
    dark.addEventListener('change', build);
    return () => {
      observer.disconnect();
      dark.removeEventListener('change', build);
      chart.current?.destroy();
      chart.current = null;
    };
  }, []);
  useEffect(() => chart.current?.setData(data), [data]);
  return <div ref={container} class="chart" role="img" aria-label={label} />;
}

export const FONT = '11px Inter, system-ui, sans-serif';
