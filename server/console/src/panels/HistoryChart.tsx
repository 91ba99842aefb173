// Panels that chart history over the selected range.

import { useMemo } from 'preact/hooks';
import type { Numeric } from '../api/query';
import { Panel } from '../components/Panel';
import { TimeChart } from '../components/TimeChart';
import { parseTime, toNumber } from '../lib/format';
import { alignPoints } from '../lib/series';
import { nodeCondition } from '../sql/nodes';
import { sql, type Sql } from '../sql/template';
import { selectRange } from '../state/selection';
import { useTime, type TimeWindow } from '../state/time';
import { useQuery } from '../state/useQuery';

const BUCKETS_MAX = 240;
const SERIES_SHOWN = 5;

/** A line breaks where this many buckets in a row have no value. */
const GAP_BUCKETS = 4;

interface Row {
  time: string;
  series: string;
  value: Numeric;
}

/** The number of samples per bucket and the bucket's duration. */
function bucketSize({ samples }: TimeWindow): { size: number; durationMs: number } {
  if (!samples) return { size: 1, durationMs: Infinity };
  const intervals = Number(samples.lastId) - Number(samples.firstId);
  const size = Math.max(1, Math.ceil(intervals / BUCKETS_MAX));
  return { size, durationMs: ((parseTime(samples.lastAt) - parseTime(samples.firstAt)) / intervals) * size };
}

interface Props {
  title: string;
  subtitle: string;
  /** Returns `sample_id`, `sampled_at`, `series` and `value`. */
  perSample: Sql;
  empty: string;
  missing?: string;
  format?: (value: number | null) => string;
  max?: number;
}

/** Shows the largest series. Each bucket has its highest value, so that a long range does not hide a spike. */
export function HistoryChart({ title, subtitle, perSample, empty, missing = empty, format, max }: Props) {
  const time = useTime();
  const { size, durationMs } = bucketSize(time);
  const query = useQuery<Row>(sql`
WITH per_sample AS (
${perSample}
), buckets AS (
  SELECT MAX(sampled_at) AS time, series, MAX(value) AS value
  FROM per_sample WHERE value IS NOT NULL GROUP BY sample_id DIV ${{ ...sql`${size}`, identity: '' }}, series
), totals AS (
  SELECT *, SUM(value) OVER (PARTITION BY series) AS total FROM buckets
)
SELECT time, series, value
FROM (SELECT *, DENSE_RANK() OVER (ORDER BY total DESC, series) AS place FROM totals) ranked
WHERE place <= ${SERIES_SHOWN} ORDER BY place, time`);
  const data = useMemo(() => {
    const rows = query.answer?.rows ?? [];
    const points = rows.map((row) => ({ timeMs: parseTime(row.time), series: row.series, value: toNumber(row.value) }));
    return alignPoints(points, durationMs * GAP_BUCKETS);
  }, [query.answer, durationMs]);
  return (
    <Panel title={title} subtitle={subtitle} query={query} empty={empty} missing={missing}>
      {() => <TimeChart label={title} data={data} format={format} max={max} onSelect={selectRange} />}
    </Panel>
  );
}

export const NO_STATEMENTS = 'No database reported statements in this range.';
export const NO_STATISTICS =
  'No database has published statement statistics in this range, or its agent needs an upgrade.';

/** The increases of the clients' statement counters in the range, as a FROM and WHERE clause. */
export function statementDeltas(time: TimeWindow, nodes: string): Sql {
  return sql`FROM deltas('statements_summary', ${time.firstSample}, ${time.lastSample})
  WHERE ${nodeCondition(nodes)} AND is_top_level IS NOT FALSE AND is_monitoring IS NOT TRUE`;
}

export function LoadChart({ by, nodes = '' }: { by: 'node' | 'statement'; nodes?: string }) {
  const series = by === 'node' ? sql`CONCAT(node_type, '/', node_id)` : sql`COALESCE(digest_text, digest, '(unknown)')`;
  return (
    <HistoryChart
      title="Database load"
      subtitle={`Active sessions of the busiest ${by}s`}
      empty={NO_STATEMENTS}
      missing={NO_STATISTICS}
      perSample={sql`
  SELECT sample_id, sampled_at, ${series} AS series, SUM(sum_latency / 1e9 / NULLIF(interval_s, 0)) AS value
  ${statementDeltas(useTime(), nodes)}
  GROUP BY sample_id, sampled_at, series`}
    />
  );
}
