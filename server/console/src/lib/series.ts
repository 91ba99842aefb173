// Converts rows into the aligned columns that a chart draws.

import { groupBy } from './group';

const SERIES_SHOWN = 7;

export interface Point {
  timeMs: number;
  series: string;
  value: number | null;
  isInexact?: boolean;
}

export interface ChartData {
  timesMs: number[];
  series: {
    name: string;
    /** One value per time. The line breaks at `null`, and passes over `undefined`. */
    values: (number | null | undefined)[];
    /** The indexes of the values that are not exact, if there are any. */
    inexactAt?: number[];
    color?: string;
    link?: string;
  }[];
  /** In a stacked chart of averages, the least peak of each step. */
  peaks?: number[];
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
    const inexact = own.filter(({ isInexact, timeMs }) => isInexact && values.get(timeMs) !== null);
    return { name, values, inexactMs: new Set(inexact.map(({ timeMs }) => timeMs)) };
  });
  const timesMs = [...new Set(lines.flatMap((line) => [...line.values.keys()]))].sort((a, b) => a - b);
  const series = lines.map(({ name, values, inexactMs }) => ({
    name,
    values: timesMs.map((at) => values.get(at)),
    ...(inexactMs.size > 0 && { inexactAt: timesMs.flatMap((at, index) => (inexactMs.has(at) ? index : [])) }),
  }));
  return { timesMs, series };
}

/** Interrupts every line at the given times. */
export function breakLines(points: Point[], timesMs: number[]): Point[] {
  const names = new Set(points.map((point) => point.series));
  return [...points, ...[...names].flatMap((series) => timesMs.map((timeMs) => ({ timeMs, series, value: null })))];
}

/** The first of the ranked series. The one with the highest spike is always included, in place of the last. */
export function chooseSeries<Series extends { spike: number | null }>(ranked: Series[]): Series[] {
  const first = ranked.slice(0, SERIES_SHOWN);
  const [highest] = ranked.toSorted((a, b) => (b.spike ?? 0) - (a.spike ?? 0));
  return !highest || first.includes(highest) ? first : first.with(-1, highest);
}
