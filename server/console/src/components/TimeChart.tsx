// A line chart over time, drawn by uPlot. The legend is ours, so that it gives the same figures without a pointer.

import { useContext, useLayoutEffect, useRef, useState } from 'preact/hooks';
import uPlot from 'uplot';
import { formatNumber, formatTime, toLocalInput } from '../lib/format';
import type { ChartData } from '../lib/series';
import { ThemeContext } from '../state/theme';

const HEIGHT_PX = 180;
const COLORS = ['#5470f0', '#e8710a', '#12a383', '#d6459a', '#9a6bea', '#b59a00', '#2b9fd9', '#8792a2'];
export const SERIES_MAX = COLORS.length;

const color = (index: number) => COLORS[index % COLORS.length] ?? '';

interface Props {
  label: string;
  data: ChartData;
  format?: (value: number | null) => string;
  /** The least upper end of the value axis. */
  max?: number;
  /** Called when the user drags across the chart. */
  onSelect?: (fromMs: number, toMs: number) => void;
}

function tickLabel(timeMs: number, stepMs: number): string {
  const local = toLocalInput(timeMs);
  if (stepMs >= 86_400_000 || local.endsWith('00:00:00')) return local.slice(5, 10);
  return local.slice(11, stepMs < 60_000 ? 19 : 16);
}

/** uPlot would extend the axis of a single point into the future. */
function timeRange({ data: [times] }: uPlot): uPlot.Range.MinMax {
  const [first = 0, last = 0] = [times[0], times[times.length - 1]];
  return [first < last ? first : last - 60_000, last];
}

/** A point without neighbors has no line, so it is drawn as a dot. */
function isolatedPoints(plot: uPlot, series: number): number[] {
  const known = Array.from(plot.data[series] ?? [], (value, index) => ({ value, index })).filter(
    ({ value }) => value !== undefined,
  );
  return known.flatMap(({ value, index }, i) =>
    value !== null && known[i - 1]?.value == null && known[i + 1]?.value == null ? index : [],
  );
}

function createPlot(element: HTMLElement, props: () => Props, onHover: (index: number | null) => void): uPlot {
  const { data, format = formatNumber, max = 0, onSelect } = props();
  const style = getComputedStyle(element);
  const axis: uPlot.Axis = {
    stroke: style.color,
    font: `11px ${style.fontFamily}`,
    grid: { stroke: style.borderTopColor, width: 1 },
    ticks: { show: false },
  };
  const select = (plot: uPlot) => {
    const { left, width } = plot.select;
    if (width > 0) props().onSelect?.(plot.posToVal(left, 'x'), plot.posToVal(left + width, 'x'));
  };
  const options: uPlot.Options = {
    width: element.clientWidth,
    height: HEIGHT_PX,
    ms: 1,
    padding: [10, 24, 0, 0],
    legend: { show: false },
    cursor: { y: false, drag: { x: onSelect !== undefined, setScale: false, dist: 8 } },
    scales: {
      x: { range: timeRange },
      y: { range: (_, low, high) => [Math.min(0, low * 1.05), Math.max(max, high * (max ? 1 : 1.05)) || 1] },
    },
    axes: [
      {
        ...axis,
        size: 28,
        space: 90,
        values: (_, ticks, _axis, _space, stepMs) => ticks.map((tick) => tickLabel(tick, stepMs)),
      },
      { ...axis, size: 72, values: (_, ticks) => ticks.map(format) },
    ],
    series: [
      {},
      ...data.series.map((_, index) => ({
        stroke: color(index),
        fill: index === 0 ? `${color(index)}1f` : undefined,
        width: 1.75,
        points: { show: false, filter: isolatedPoints, fill: color(index) },
      })),
    ],
    hooks: { setCursor: [(plot) => onHover(plot.cursor.idx ?? null)], setSelect: [select] },
  };
  return new uPlot(options, undefined, element);
}

export function TimeChart(props: Props) {
  const { label, data, format = formatNumber } = props;
  const container = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot>();
  const latest = useRef(props);
  latest.current = props;
  const [hovered, setHovered] = useState<number | null>(null);
  const theme = useContext(ThemeContext);

  useLayoutEffect(() => {
    const element = container.current;
    if (!element) return;
    const created = createPlot(element, () => latest.current, setHovered);
    plot.current = created;
    const observer = new ResizeObserver(() => created.setSize({ width: element.clientWidth, height: HEIGHT_PX }));
    observer.observe(element);
    return () => {
      observer.disconnect();
      created.destroy();
    };
  }, [theme, data.series.length]);

  useLayoutEffect(() => {
    plot.current?.setData([data.timesMs, ...data.series.map((series) => series.values)]);
  }, [theme, data]);

  const figure = (values: (number | null | undefined)[]) => {
    if (hovered !== null) return values[hovered] ?? null;
    return values.reduce<number | null>((peak, value) => (value == null ? peak : Math.max(peak ?? value, value)), null);
  };
  return (
    <figure class="chart">
      <div class="plot" ref={container} role="img" aria-label={`Chart: ${label}`} />
      <figcaption>
        <span class="muted">{hovered === null ? 'Peak' : formatTime(data.timesMs[hovered] ?? null)}</span>
        {data.series.map(({ name, values }, index) => (
          <span key={name} class="legend" title={name}>
            <i style={{ background: color(index) }} />
            <bdi>{name}</bdi>
            <b>{format(figure(values))}</b>
          </span>
        ))}
      </figcaption>
    </figure>
  );
}
