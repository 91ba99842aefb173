// Turns the rows of a rate query into the points of a chart, while nodes come and go.

import { groupBy } from './group';
import { byBucket, type SeriesBucket, type SeriesRow } from './tables';

export interface Series {
  series: string;
  /** The node or node type that the series is limited to, or the empty string. */
  origin: string;
}

/** A computed condition is a BIGINT. */
type Flag = '0' | '1' | null;

/** One series in one bucket. If `series` is NULL, the row combines the origin's rows that are not drawn. */
export interface RateRow extends SeriesRow {
  origin: string;
  started_at: string;
  is_lower_bound: Flag;
  /** Whether a process crashed before it pushed any key, so that any series of the origin can lack counts. */
  has_unknown_key: Flag;
}

const isLowerBound = (row?: RateRow) => row?.is_lower_bound === '1';

/** The rows of one series' origin in one bucket. */
interface Cell {
  bucket: SeriesBucket;
  own?: RateRow;
  all: RateRow[];
}

/**
 * A new process has no row for a key until it counts something, so an absent series is idle while its origin reports.
 * The exception is an absence next to a lower bound: that is how a key enters or leaves a partial table.
 */
function fillIdle(series: string, cells: Cell[]): void {
  let absent: Cell[] = [];
  let previous: RateRow | undefined;
  const close = (next?: RateRow) => {
    if (!isLowerBound(previous) && !isLowerBound(next)) absent.forEach(({ bucket }) => bucket.values.set(series, 0));
    absent = [];
    previous = next;
  };
  for (const cell of cells) {
    if (cell.own) close(cell.own);
    else if (cell.all.some((row) => row.value !== null)) absent.push(cell);
  }
  close();
}

/** Returns one row per bucket, in order. A period without nodes has no rows, and gets an empty one to break the lines. */
export function rateBuckets(rows: RateRow[], drawn: Series[], startsAtZero: boolean): SeriesBucket[] {
  const groups = [...groupBy(rows, (row) => row.bucket).values()]
    .sort(([a], [b]) => Number(a.bucket) - Number(b.bucket))
    .flatMap((own) => byBucket(own).map((bucket) => ({ bucket, own })));
  for (const { series, origin } of drawn) {
    const cells = groups.map(({ bucket, own }): Cell => {
      const all = own.filter((row) => row.origin === origin);
      return { bucket, all, own: all.find((row) => row.series === series) };
    });
    if (startsAtZero) fillIdle(series, cells);
    for (const { bucket, own, all } of cells) {
      if (isLowerBound(own) || all.some((row) => row.has_unknown_key === '1')) bucket.incomplete.add(series);
    }
  }
  return groups.flatMap(({ bucket, own: [{ started_at }] }, index) => {
    const previous = groups[index - 1]?.bucket;
    if (!previous || started_at <= previous.time) return bucket;
    return [{ time: started_at, values: new Map(), incomplete: new Set() }, bucket];
  });
}
