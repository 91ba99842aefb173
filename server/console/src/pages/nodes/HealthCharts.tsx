// A database's throughput, connections, errors, cache and replication lag over the range.

import { isMissingData, type Numeric } from '../../api/query';
import { formatBytes, formatSeconds, ratio, toNumber } from '../../lib/format';
import { HistoryChart, linesWithData, type Bucket, type LineChart } from '../../panels/HistoryChart';
import { nodeCondition } from '../../sql/nodes';
import { historyOf, historyTable } from '../../sql/pushed';
import { identifier, joined, sql, type Sql } from '../../sql/template';
import { useSampleRange } from '../../state/sampleRange';
import { useScope } from '../../state/scope';
import { useTime } from '../../state/time';
import { useQuery, type QueryState } from '../../state/useQuery';
import { MEASURE_PREFIX, STATUS_CHARTS, type Line, type StatusChart } from './statusCharts';

type Row = Bucket & { values: Map<string, number | null> };

const variables = (isGauge: boolean) =>
  STATUS_CHARTS.filter((chart) => Boolean(chart.isGauge) === isGauge)
    .flatMap((chart) => Object.values(chart.lines).flat())
    .flatMap((line) => (typeof line === 'string' ? line : Object.values(line)));

const [COUNTERS, GAUGES] = [variables(false), variables(true)];
const LIMIT_KEYS = STATUS_CHARTS.flatMap((chart) => chart.limitKeys ?? []).flatMap((key) => key ?? []);

const matches = (column: Sql, name: string) =>
  name.startsWith(MEASURE_PREFIX)
    ? sql`IS_MEASURE(${column}, ${name.slice(MEASURE_PREFIX.length)})`
    : sql`${column} = ${name}`;

const matchesAny = (column: Sql, names: string[]) =>
  names.map((name) => matches(column, name)).reduce((all, one) => sql`${all} OR ${one}`);

/** Sums `number` in a column for each name, because a variable can belong to several measures. */
const sums = (column: Sql, names: string[]) =>
  joined(names.map((name, i) => sql`SUM(IF(${matches(column, name)}, number, NULL)) AS ${identifier(`sum_${i}`)}`));

const sum = (values: number[]) => values.reduce((a, b) => a + b, 0);

function valueOf(line: Line, { values }: Row): number | null {
  if (typeof line === 'string') return values.get(line) ?? null;
  const misses = values.get(line.misses) ?? NaN;
  return ratio(misses, 'hits' in line ? misses + (values.get(line.hits) ?? NaN) : values.get(line.requests));
}

/** Reads rows of `time` and the `sums` of these names. */
function useVariables(names: string[], text: Sql): QueryState<Row> {
  const query = useQuery<Bucket & Record<`sum_${number}`, number | null>>(text);
  const rows = (query.answer?.rows ?? []).map((row) => ({
    time: row.time,
    values: new Map(names.map((name, i) => [name, row[`sum_${i}`] ?? null])),
  }));
  return { ...query, answer: query.answer && { ...query.answer, rows } };
}

/** Leaves out a chart that the engine lacks. The first chart of each query shows its loading and error states. */
function Optional<Own extends Bucket>(props: LineChart<Own> & { query: QueryState<Own>; isFirst: boolean }) {
  const { answer, error } = props.query;
  const isShown = answer
    ? linesWithData(props, answer.rows).length > 0
    : props.isFirst && !(error && isMissingData(error));
  return isShown ? <HistoryChart {...props} /> : null;
}

export function HealthCharts() {
  const { nodes } = useScope();
  const { first, last, step } = useSampleRange();
  const inRange = sql`${nodeCondition(nodes)} AND sample_id BETWEEN ${first} AND ${last}`;
  const [metric, variable] = [sql`COALESCE(metric, name)`, sql`name`];
  const counters = useVariables(
    COUNTERS,
    sql`
SELECT MAX(sampled_at) AS time, ${sums(metric, COUNTERS)}
FROM rates(${historyOf('status')}, ${first}, ${last}, ${step})
WHERE ${nodeCondition(nodes)} AND (${matchesAny(metric, COUNTERS)})
GROUP BY sample_id`,
  );
  const gauges = useVariables(
    GAUGES,
    sql`
SELECT MAX(time) AS time, ${sums(variable, GAUGES)} FROM (
  SELECT (sample_id - 1) DIV ${step} AS bucket, name, MAX(sampled_at) AS time, MAX(IF(status = 'up', number, NULL)) AS number
  FROM ${historyTable('status')} WHERE ${inRange} AND (${matchesAny(variable, GAUGES)})
  GROUP BY bucket, name, node_type, node_id
) peaks GROUP BY bucket`,
  );
  const lag = useQuery<Bucket & { lag_s: Numeric; lag_bytes: Numeric }>(sql`
SELECT MAX(sampled_at) AS time, MAX(IF(status = 'up', lag_s, NULL)) AS lag_s, MAX(IF(status = 'up', lag_bytes, NULL)) AS lag_bytes
FROM ${historyTable('replication')} WHERE ${inRange} GROUP BY (sample_id - 1) DIV ${step}`);
  const errors = useQuery<Bucket & { errors: Numeric }>(sql`
SELECT MAX(sampled_at) AS time, SUM(error_count / NULLIF(interval_s, 0)) AS errors
FROM node_totals(${historyOf('database_errors')}, ${first}, ${last}, ${step}) WHERE ${nodeCondition(nodes)} GROUP BY sample_id`);
  const config = useTime().table('config', 'lastKnown');
  const limits = useQuery<{ setting: string; value: string | null }>(
    LIMIT_KEYS.map(
      (key) => sql`SELECT ${key} AS setting, value FROM ${config}
WHERE ${nodeCondition(nodes)} AND ${matches(identifier('key'), key)}`,
    ).reduce((all, one) => sql`${all}\nUNION ALL ${one}`),
    { pollMs: 30_000 },
  );
  const valuesOf = (setting?: string) =>
    limits.answer?.rows.filter((row) => row.setting === setting).map((row) => toNumber(row.value) ?? 0) ?? [];
  const limitOf = ({ limitKeys }: StatusChart) => {
    const [values, reserved] = [valuesOf(limitKeys?.[0]), valuesOf(limitKeys?.[1])];
    // Zero means unlimited.
    return values.length > 0 && values.every(Boolean)
      ? { name: 'Limit', value: sum(values) - sum(reserved) }
      : undefined;
  };
  return (
    <div class="charts">
      {STATUS_CHARTS.map((chart) => (
        <Optional
          key={chart.title}
          {...chart}
          query={chart.isGauge ? gauges : counters}
          isFirst={chart === STATUS_CHARTS.find((other) => other.isGauge === chart.isGauge)}
          limit={limitOf(chart)}
          lines={Object.fromEntries(
            Object.entries(chart.lines).map(([name, lines]) => [
              name,
              (row: Row) => lines.map((line) => valueOf(line, row)).find((value) => value !== null),
            ]),
          )}
        />
      ))}
      <Optional title="Errors" subtitle="Per second" query={errors} isFirst lines={{ Errors: (row) => row.errors }} />
      <Optional
        title="Replication lag"
        subtitle="Slowest link"
        query={lag}
        isFirst
        format={formatSeconds}
        max={1}
        lines={{ Lag: (row) => row.lag_s }}
      />
      <Optional
        title="Replication backlog"
        subtitle="Slowest link"
        query={lag}
        isFirst={false}
        format={formatBytes}
        lines={{ Backlog: (row) => row.lag_bytes }}
      />
    </div>
  );
}
