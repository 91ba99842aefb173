// Reads active sessions over time from the session samples, which count a statement while it runs.

import { useMemo } from 'preact/hooks';
import { isMissingData } from '../api/query';
import { parseTime } from '../lib/format';
import { groupBy } from '../lib/group';
import { OTHER_COLOR, stackLoad, WAIT_CLASSES, waitClass, type LoadRow } from '../lib/load';
import { chooseSeries, type ChartData } from '../lib/series';
import { nodeCondition } from '../sql/nodes';
import { DATABASE_STATEMENTS, historyOf } from '../sql/pushed';
import { list, onlyIf, sql, transient, type Sql } from '../sql/template';
import { href, statementPath } from './route';
import { useSampleRange } from './sampleRange';
import { STATEMENT } from './statements';
import { useQuery, type QueryState } from './useQuery';

export const SPLITS = {
  wait: 'Wait',
  statement: 'Statement',
  user: 'User',
  application: 'Application',
  client: 'Client',
  node: 'Node',
};
export type Split = keyof typeof SPLITS;

const SERIES: Record<Split, Sql> = {
  wait: sql`COALESCE(wait_class, 'unknown')`,
  statement: sql`TRIM(TRAILING ';' FROM ${STATEMENT})`,
  user: sql`COALESCE(NULLIF(\`user\`, ''), '(unknown)')`,
  application: sql`COALESCE(NULLIF(application, ''), '(unknown)')`,
  client: sql`COALESCE(NULLIF(client, ''), '(unknown)')`,
  node: sql`CONCAT(node_type, '/', node_id)`,
};

/** Redis runs one command at a time, so a session sample never sees another one running. */
const ONLY_REDIS = /^(?:redis(?:\/[^,]*)?(?:,|$))+$/;

const OTHERS = '(others)';

/** Enough candidates that a short spike in a long range is among them. */
const CANDIDATES_MAX = 200;

const buckets = (series: Sql, source: Sql, condition: Sql) => sql`
SELECT MAX(sampled_at) AS time, MIN(bucket) AS started_at, ${series} AS series,
  SUM(db_time_s / NULLIF(interval_s, 0)) AS value, MAX(peak_rate) AS peak
FROM ${source} WHERE ${condition}
GROUP BY sample_id, series`;

/** `statement` is a condition that limits the load to one statement. */
export function useLoad(nodes: string, split: Split, statement?: Sql) {
  const range = useSampleRange();
  const { first, last, step } = range;
  const onNodes = nodeCondition(nodes);
  // A node that was never seen active has readings, but no totals.
  const readings = sql`UNION ALL
SELECT MAX(sampled_at), NULL, NULL, MAX(interval_s) * 0, NULL
FROM readings(${historyOf('session_samples')}, ${first}, ${last}) WHERE ${onNodes} AND sample_id > ${first} GROUP BY sample_id`;
  const waits = useQuery<LoadRow>(sql`
${buckets(SERIES.wait, sql`node_totals(${historyOf('session_samples')}, ${first}, ${last}, ${step})`, onNodes)}
${transient(range.isCoarse ? sql`` : readings)}`);

  const hasNoSamples = waits.error ? isMissingData(waits.error) : waits.answer?.rows.length === 0;
  const isUnsampled = !statement && (hasNoSamples || ONLY_REDIS.test(nodes));
  const completed = useQuery<LoadRow>(
    onlyIf(
      isUnsampled,
      sql`
SELECT MAX(sampled_at) AS time, MIN(bucket) AS started_at, 'Completed statements' AS series,
  SUM(sum_latency / 1e9 / NULLIF(interval_s, 0)) AS value, MAX(peak_rate) / 1e9 AS peak
FROM node_totals(${DATABASE_STATEMENTS}, ${first}, ${last}, ${step})
WHERE ${onNodes} AND IS_APPLICATION(is_top_level, is_monitoring) GROUP BY sample_id`,
    ),
  );

  const isRanked = split !== 'wait' && !isUnsampled;
  const isDetailed = isRanked || statement !== undefined;
  const source = (size: Sql) =>
    split === 'node' && !statement
      ? sql`node_totals(${historyOf('session_samples')}, ${first}, ${last}, ${size})`
      : sql`totals(${historyOf('session_activity')}, ${first}, ${last}, ${size})`;
  const condition = sql`${onNodes} AND db_time_s > 0 AND ${statement ?? sql`TRUE`}`;
  const ranking = useQuery<{ name: string; digest: string | null; spike: number | null }>(
    onlyIf(
      isRanked,
      sql`
SELECT ${SERIES[split]} AS name, ${split === 'statement' ? sql`MIN(digest)` : sql`NULL`} AS digest,
  MAX(peak_rate - db_time_s / NULLIF(interval_s, 0)) AS spike
FROM ${source(sql`NULL`)} WHERE ${condition}
GROUP BY name ORDER BY SUM(db_time_s) DESC, name LIMIT ${CANDIDATES_MAX}`,
    ),
  );
  const leaders = useMemo(() => chooseSeries(ranking.answer?.rows ?? []), [ranking.answer]);
  const names = transient(list([OTHERS, ...leaders.map((row) => row.name).sort()]));
  const series = isRanked ? sql`IF(${SERIES[split]} IN (${names}), ${SERIES[split]}, ${OTHERS})` : SERIES.wait;
  const isReady = isDetailed && (!isRanked || ranking.answer !== undefined);
  // The last row tells where the result ends, even if it ends idle.
  const details = sql`${buckets(series, source(step), condition)}
UNION ALL SELECT sampled_at, NULL, NULL, NULL, NULL FROM information_schema.history_samples WHERE sample_id = ${last}`;
  const detail = useQuery<LoadRow>(onlyIf(isReady, details));

  const coverage = isUnsampled ? completed : waits;
  const values = isDetailed ? detail : coverage;
  const data = useMemo((): ChartData => {
    const rows = values.answer?.rows.filter((row) => row.value) ?? [];
    const present = new Set(rows.flatMap((row) => row.series ?? []));
    const order = isRanked ? leaders.map((row) => row.name) : [...WAIT_CLASSES.keys()];
    const shown = [...new Set([...order.filter((name) => present.has(name)), ...present])];
    // While the two queries advance to a new sample, a bucket that only one has read must not look idle.
    const end = (values.answer?.rows ?? []).reduce((latest, row) => (row.time > latest ? row.time : latest), '');
    const read = (coverage.answer?.rows ?? []).filter((row) => row.time <= end);
    const chart = stackLoad(range.spanMs[0], read, rows, shown.length > 0 ? shown : ['Idle']);
    const style = (name: string) => {
      if (!isRanked) return waitClass(name);
      if (name === OTHERS || present.size === 0) return { color: OTHER_COLOR };
      const digest = leaders.find((row) => row.name === name)?.digest;
      if (digest) return { link: href(statementPath(digest), { nodes }) };
      return split === 'node' ? { link: href(`nodes/${name}`) } : {};
    };
    const byTime = groupBy(rows, (row) => String(parseTime(row.time)));
    const peakAt = (at: number) => Math.max(0, ...(byTime.get(String(at)) ?? []).map((row) => row.peak ?? 0));
    return {
      timesMs: chart.timesMs,
      series: chart.series.map((own) => ({ ...own, ...style(own.name) })),
      peaks: range.isCoarse ? chart.timesMs.map(peakAt) : undefined,
    };
  }, [coverage.answer, values.answer, leaders, isRanked, split, nodes, range.spanMs, range.isCoarse]);

  const needed: QueryState<unknown>[] = [coverage, ...(isRanked ? [ranking] : []), ...(isDetailed ? [detail] : [])];
  const query = needed.find((each) => !each.answer) ?? coverage;
  // An axis that ran ahead of the data would suggest that the load has ended.
  const spanMs = coverage.isOutdated || values.isOutdated ? undefined : range.spanMs;
  return { range, spanMs, data, isUnsampled, query, extras: needed.filter((each) => each !== query) };
}
