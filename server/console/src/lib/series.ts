// Converts rows into the aligned columns that a chart draws.

import { groupBy } from './group';

export interface Point {
  timeMs: number;
  series: string;
  value: number | null;
}

export interface ChartData {
  timesMs: number[];
  /** One value per time. The line breaks at `null`, and passes over `undefined`. */
  series: { name: string; values: (number | null | undefined)[] }[];
}

/** Aligns points by time. A line breaks where two of its points are more than `gapMs` apart. */
export function alignPoints(points: Point[], gapMs = Infinity): ChartData {
  const lines = [...groupBy(points, (point) => point.series)].map(([name, own]) => {
    const values = new Map<number, number | null>();
    let previousMs = Infinity;
    for (const { timeMs, value } of own.toSorted((a, b) => a.timeMs - b.timeMs)) {
      if (timeMs - previousMs > gapMs) values.set(previousMs + gapMs, null);
      values.set(timeMs, value);
      previousMs = timeMs;
    }
    return { name, values };
  });
  const timesMs = [...new Set(lines.flatMap((line) => [...line.values.keys()]))].sort((a, b) => a - b);
  return { timesMs, series: lines.map(({ name, values }) => ({ name, values: timesMs.map((at) => values.get(at)) })) };
}
