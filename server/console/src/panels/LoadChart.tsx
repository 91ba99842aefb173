// Database load over time. One query ranks the nodes or statements, and a second reads the series of the leaders.

import { chooseSeries } from '../lib/series';
import { nodeCondition } from '../sql/nodes';
import { list, sql, suspended, transient, type Sql } from '../sql/template';
import { useSampleRange, type SampleRange } from '../state/sampleRange';
import {
  IS_FROM_CLIENT,
  NO_STATEMENTS,
  NO_STATISTICS,
  SPIKE,
  STATEMENT,
  type StatementRanking,
} from '../state/statements';
import { useQuery, type QueryState } from '../state/useQuery';
import { HistoryChart } from './HistoryChart';

const NODE = sql`CONCAT(node_type, '/', node_id)`;

interface Props {
  subtitle: string;
  footnote?: string;
  range: SampleRange;
  ranking: QueryState<unknown>;
  names: string[];
  /** The table function, and the expression for the name of a series. */
  source: Sql;
  series: Sql;
  nodes: string;
}

function LoadChart({ source, series, nodes, ...chart }: Props) {
  const { range, names } = chart;
  const points = sql`
SELECT MAX(sampled_at) AS time, ${series} AS series, SUM(peak_rate) / 1e9 AS value
FROM ${source}('statements_summary', ${range.first}, ${range.last}, ${range.step})
WHERE ${nodeCondition(nodes)} AND ${IS_FROM_CLIENT}
  AND ${series} IN (${transient(list(names.toSorted()))})
GROUP BY sample_id, series`;
  return (
    <HistoryChart
      {...chart}
      title="Database load"
      points={names.length > 0 ? points : suspended(points)}
      empty={NO_STATEMENTS}
      missing={NO_STATISTICS}
    />
  );
}

export function NodeLoadChart() {
  const range = useSampleRange();
  const ranking = useQuery<{ node: string; spike: number | null }>(sql`
SELECT ${NODE} AS node, ${SPIKE} AS spike
FROM node_totals('statements_summary', ${range.first}, ${range.last}, NULL)
WHERE ${nodeCondition('')} AND ${IS_FROM_CLIENT} AND sum_latency > 0
GROUP BY node ORDER BY SUM(sum_latency) DESC, node`);
  return (
    <LoadChart
      subtitle="Active sessions of the busiest nodes"
      range={range}
      ranking={ranking}
      names={chooseSeries(ranking.answer?.rows ?? []).map((row) => row.node)}
      source={sql`node_totals`}
      series={NODE}
      nodes=""
    />
  );
}

export function StatementLoadChart({ ranking: { nodes, range, query } }: { ranking: StatementRanking }) {
  return (
    <LoadChart
      subtitle="Active sessions of the busiest statements"
      footnote="The peaks of several nodes or schemas are added, even if they were not simultaneous."
      range={range}
      ranking={query}
      names={chooseSeries(query.answer?.rows ?? []).map((row) => row.statement)}
      source={sql`rates`}
      series={STATEMENT}
      nodes={nodes}
    />
  );
}
