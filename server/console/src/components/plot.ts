// Draws a time chart with uPlot: lines or stacked steps, and a limit.

import uPlot from 'uplot';
import { formatBytes, formatNumber, formatSeconds, isUtc, toLocalInput } from '../lib/format';
import type { ChartData } from '../lib/series';

const COLORS = ['#5470f0', '#e8710a', '#12a383', '#d6459a', '#9a6bea', '#b59a00', '#2b9fd9', '#8792a2'];
export const SERIES_MAX = COLORS.length;

/** A limit of more than this many times the highest value would flatten the chart, so only the legend has it. */
const LIMIT_FACTOR_MAX = 4;

const RING_RADIUS_PX = 3.5;

/** The room beside the labels of the value axis. */
const AXIS_MARGIN_PX = 8;

/** A shorter drag is a click or a tap. */
const DRAG_PX_MIN = 8;

/** Tick distances that are round in a format's units. */
const TICKS = new Map<unknown, number[]>([
  [formatBytes, Array.from({ length: 60 }, (_, power) => 2 ** power)],
  [
    formatSeconds,
    [
      ...[1e-6, 1e-5, 1e-4, 1e-3, 1e-2, 0.1].flatMap((unit) => [1, 2, 5].map((n) => Number((n * unit).toFixed(6)))),
      ...[1, 60].flatMap((unit) => [1, 2, 5, 10, 20, 30].map((n) => n * unit)),
      ...[1, 2, 6, 12, 24, 48, 120, 240, 1200, 12_000, 240_000].map((hours) => hours * 3600),
    ],
  ],
]);

export interface PlotProps {
  data: ChartData;
  /** Stacks the series as steps. Each value then covers the time since the previous one. */
  isStacked?: boolean;
  /** The ends of the time axis. By default, those of the data. */
  spanMs?: readonly [number, number];
  format?: (value: number | null) => string;
  /** The least upper end of the value axis. */
  max?: number;
  limit?: { name: string; value: number };
  /** Explains the values that are not exact. The sign precedes their figures. */
  inexact?: { sign: string; name: string };
  /** Called when the user drags across the chart. */
  onSelect?: (fromMs: number, toMs: number) => void;
}

/** The plotting area in CSS pixels, and the times at its edges. */
export interface Area {
  left: number;
  width: number;
  fromMs: number;
  toMs: number;
}

export const seriesColor = (data: ChartData, index: number) =>
  data.series[index]?.color ?? COLORS[index % COLORS.length] ?? '';

export const heightPx = ({ isStacked }: PlotProps) => (isStacked ? 210 : 160);

export const totals = ({ timesMs, series }: ChartData) =>
  timesMs.map((_, at) =>
    series.reduce<number | null>((sum, { values }) => (values[at] == null ? sum : (sum ?? 0) + values[at]), null),
  );

/** A stacked chart gives uPlot only its outline, for the scale. */
export function plotData({ data, isStacked }: PlotProps): uPlot.AlignedData {
  if (!isStacked) return [data.timesMs, ...data.series.map((series) => series.values)];
  return [data.timesMs, totals(data).map((total, at) => Math.max(total ?? 0, data.peaks?.[at] ?? 0))];
}

function tickLabel(timeMs: number, stepMs: number): string {
  const local = toLocalInput(timeMs);
  if (stepMs >= 86_400_000 || local.endsWith('00:00:00')) return local.slice(5, 10);
  return local.slice(11, stepMs < 60_000 ? 19 : 16);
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

/** Steps without a reading are shaded, so that they do not look idle. */
function drawStack(plot: uPlot, data: ChartData): void {
  const x = (index: number) => Math.round(plot.valToPos(data.timesMs[index] ?? 0, 'x', true));
  const y = (value: number) => Math.round(plot.valToPos(value, 'y', true));
  plot.ctx.globalAlpha = 0.85;
  for (let at = 1; at < data.timesMs.length; at++) {
    let level = 0;
    const fillTo = (top: number, color: string) => {
      plot.ctx.fillStyle = color;
      if (top > level) plot.ctx.fillRect(x(at - 1), y(top), x(at) - x(at - 1), y(level) - y(top));
      level = top;
    };
    data.series.forEach(({ values }, index) => fillTo(level + (values[at] ?? 0), seriesColor(data, index)));
    if (data.series.every(({ values }) => values[at] == null)) fillTo(plot.scales.y?.max ?? 0, '#8792a21c');
    else fillTo(data.peaks?.[at] ?? 0, '#5470f040');
  }
}

/** Draws a hollow ring around each value that is not exact. */
function drawRings(plot: uPlot, data: ChartData): void {
  const { ctx } = plot;
  ctx.save();
  ctx.lineWidth = 1.5 * uPlot.pxRatio;
  ctx.fillStyle = 'black';
  data.series.forEach(({ values, inexactAt = [] }, index) => {
    ctx.strokeStyle = seriesColor(data, index);
    for (const at of inexactAt) {
      const x = plot.valToPos(data.timesMs[at] ?? 0, 'x', true);
      const y = plot.valToPos(values[at] ?? 0, 'y', true);
      ctx.beginPath();
      ctx.arc(x, y, RING_RADIUS_PX * uPlot.pxRatio, 0, 2 * Math.PI);
      // Erasing shows the card's background in either theme.
      ctx.globalCompositeOperation = 'destination-out';
      ctx.fill();
      ctx.globalCompositeOperation = 'source-over';
      ctx.stroke();
    }
  });
  ctx.restore();
}

function draw(plot: uPlot, { data, isStacked, limit }: PlotProps, color: string): void {
  const { ctx, bbox } = plot;
  ctx.save();
  ctx.beginPath();
  ctx.rect(bbox.left, bbox.top, bbox.width, bbox.height);
  ctx.clip();
  if (isStacked) drawStack(plot, data);
  if (limit) {
    const y = Math.round(plot.valToPos(limit.value, 'y', true));
    ctx.strokeStyle = color;
    ctx.lineWidth = 1.5 * uPlot.pxRatio;
    ctx.setLineDash([6 * uPlot.pxRatio, 4 * uPlot.pxRatio]);
    ctx.beginPath();
    ctx.moveTo(bbox.left, y);
    ctx.lineTo(bbox.left + bbox.width, y);
    ctx.stroke();
  }
  ctx.restore();
  drawRings(plot, data);
}

/** Widens a dragged period to whole points, so that it always contains an interval. */
function select(plot: uPlot, { data: { timesMs }, onSelect }: PlotProps): void {
  const { left, width } = plot.select;
  if (width <= 0) return;
  const [fromMs, toMs] = [plot.posToVal(left, 'x'), plot.posToVal(left + width, 'x')];
  plot.setSelect({ left: 0, top: 0, width: 0, height: 0 }, false);
  onSelect?.(timesMs.findLast((at) => at <= fromMs) ?? plot.posToVal(0, 'x'), timesMs.find((at) => at >= toMs) ?? toMs);
}

/** uPlot handles only the mouse. A vertical swipe scrolls the page, which cancels the pointer. */
function followTouch(plot: uPlot, canSelect: boolean): void {
  const { over } = plot;
  let startPx: number | undefined;
  const follow = (event: PointerEvent) => {
    if (event.pointerType !== 'touch' || !event.isPrimary) return;
    const { left, width, height } = over.getBoundingClientRect();
    const atPx = Math.min(Math.max(event.clientX - left, 0), width);
    if (event.type === 'pointerdown') startPx = atPx;
    // A chart that was rebuilt during a drag has missed its start.
    if (startPx === undefined) return;
    const isCancelled = event.type === 'pointercancel';
    const distancePx = Math.abs(atPx - startPx);
    const isDrag = canSelect && !isCancelled && distancePx >= DRAG_PX_MIN;
    // A negative position hides the cursor.
    plot.setCursor({ left: isCancelled || isDrag ? -10 : atPx, top: 0 });
    const selection = { left: Math.min(startPx, atPx), top: 0, width: isDrag ? distancePx : 0, height };
    plot.setSelect(selection, event.type === 'pointerup');
  };
  for (const type of ['pointerdown', 'pointermove', 'pointerup', 'pointercancel'] as const) {
    over.addEventListener(type, follow);
  }
}

function hoveredIndex(plot: uPlot, { data, isStacked }: PlotProps): number | null {
  const { idx, left = 0 } = plot.cursor;
  if (idx == null || !isStacked) return idx ?? null;
  return (data.timesMs[idx] ?? 0) < plot.posToVal(left, 'x') ? idx + 1 : idx;
}

function timeRange({ data: { timesMs }, spanMs }: PlotProps): uPlot.Range.MinMax {
  const [first = 0, last = 0] = spanMs ?? [timesMs[0], timesMs.at(-1)];
  // uPlot would extend the axis of a single point into the future.
  return [first < last ? first : last - 60_000, last];
}

function valueRange(low: number, high: number, { max = 0, limit }: PlotProps): uPlot.Range.MinMax {
  const top = (high > max ? high * 1.05 : max) || 1;
  const showsLimit = limit && limit.value <= top * LIMIT_FACTOR_MAX;
  return [Math.min(0, low * 1.05), showsLimit ? Math.max(top, limit.value * 1.05) : top];
}

/** The width that the longest label needs. There are no labels before the first layout. */
function axisWidthPx({ ctx }: uPlot, labels: string[] | null, font: string): number {
  ctx.save();
  ctx.font = font;
  const widths = (labels ?? []).map((label) => ctx.measureText(label).width);
  ctx.restore();
  return Math.ceil(Math.max(0, ...widths)) + AXIS_MARGIN_PX;
}

export function createPlot(
  element: HTMLElement,
  props: () => PlotProps,
  onHover: (index: number | null) => void,
  onDraw: (area: Area) => void,
): uPlot {
  const { data, format = formatNumber, isStacked, onSelect } = props();
  const style = getComputedStyle(element);
  const font = `11px ${style.fontFamily}`;
  const axis: uPlot.Axis = {
    stroke: style.color,
    font,
    grid: { stroke: style.borderTopColor, width: 1 },
    ticks: { show: false },
  };
  const lines = data.series.map((_, index) => ({
    stroke: seriesColor(data, index),
    fill: index === 0 ? `${seriesColor(data, index)}1f` : undefined,
    width: 1.75,
    points: { show: false, filter: isolatedPoints, fill: seriesColor(data, index) },
  }));
  const report = ({ bbox, scales: { x } }: uPlot) =>
    onDraw({
      left: bbox.left / uPlot.pxRatio,
      width: bbox.width / uPlot.pxRatio,
      fromMs: x?.min ?? 0,
      toMs: x?.max ?? 0,
    });
  const options: uPlot.Options = {
    width: element.clientWidth,
    height: heightPx(props()),
    ms: 1,
    ...(isUtc() && { tzDate: (timeMs: number) => uPlot.tzDate(new Date(timeMs), 'Etc/UTC') }),
    padding: [18, 24, 0, 0],
    legend: { show: false },
    cursor: {
      y: false,
      drag: { x: onSelect !== undefined, setScale: false, dist: DRAG_PX_MIN },
      ...(isStacked && { points: { show: false } }),
    },
    scales: { x: { range: () => timeRange(props()) }, y: { range: (_, low, high) => valueRange(low, high, props()) } },
    axes: [
      {
        ...axis,
        size: 28,
        space: 58,
        values: (_, ticks, _axis, _space, stepMs) => ticks.map((tick) => tickLabel(tick, stepMs)),
      },
      {
        ...axis,
        size: (plot, labels) => Math.max(isStacked ? 44 : 68, axisWidthPx(plot, labels, font)),
        space: 26,
        ...(TICKS.has(format) && { incrs: TICKS.get(format) }),
        values: (_, ticks) => ticks.map(format),
      },
    ],
    series: [{}, ...(isStacked ? [{ paths: () => null, points: { show: false } }] : lines)],
    hooks: {
      init: [(plot) => followTouch(plot, onSelect !== undefined)],
      draw: [(plot) => draw(plot, props(), style.borderBottomColor), report],
      setCursor: [(plot) => onHover(hoveredIndex(plot, props()))],
      setSelect: [(plot) => select(plot, props())],
    },
  };
  return new uPlot(options, undefined, element);
}
